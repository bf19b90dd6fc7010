/**
 * Layers of src/: each folder imports itself and the folders listed here. `make lint` checks them, and that no import is
 * circular and no file unused.
 */
const layers = {
  runtime: [],
  'replicated-log': ['runtime'],
  storage: ['replicated-log', 'runtime'],
  nodejs: ['storage', 'runtime'],
  'grpc-server': ['runtime'],
  tls: ['runtime'],
  rpc: ['grpc-server', 'tls', 'nodejs', 'replicated-log', 'runtime'],
  'state/mvcc': ['runtime'],
  state: ['replicated-log', 'runtime'],
  'engines/paxos': ['storage', 'replicated-log', 'rpc', 'runtime'],
  'engines/omnipaxos': ['storage', 'replicated-log', 'rpc', 'runtime'],
  'engines/primary-backup': ['replicated-log', 'rpc', 'runtime'],
  trail: ['state', 'storage', 'replicated-log', 'rpc', 'runtime'],
  replica: ['trail', 'engines', 'state', 'storage', 'replicated-log', 'rpc', 'runtime'],
  'etcd-data': ['state', 'runtime'],
  migration: ['etcd-data', 'replica', 'state', 'rpc', 'nodejs', 'runtime'],
  api: [
    'etcd-data',
    'replica',
    'trail',
    'state',
    'storage',
    'replicated-log',
    'rpc',
    'grpc-server',
    'runtime',
  ],
  status: ['state', 'replicated-log', 'rpc', 'runtime'],
  gateway: ['api', 'rpc', 'grpc-server', 'runtime'],
  bootstrap: ['api', 'replica', 'engines', 'state', 'storage', 'nodejs', 'replicated-log', 'rpc', 'runtime'],
  client: ['state', 'rpc', 'nodejs', 'runtime'],
  backup: [
    'bootstrap',
    'client',
    'etcd-data',
    'api',
    'replica',
    'state',
    'storage',
    'nodejs',
    'replicated-log',
    'rpc',
    'tls',
    'runtime',
  ],
  history: ['backup', 'status', 'runtime'],
  page: ['history', 'backup', 'client', 'status', 'api', 'replica', 'state', 'nodejs', 'rpc', 'runtime'],
  server: [
    'backup',
    'bootstrap',
    'etcd-data',
    'gateway',
    'page',
    'status',
    'api',
    'replica',
    'trail',
    'engines',
    'state',
    'storage',
    'nodejs',
    'replicated-log',
    'rpc',
    'grpc-server',
    'tls',
    'runtime',
  ],
  check: ['client', 'state', 'runtime'],
  diagram: ['runtime'],
  sim: [
    'backup',
    'diagram',
    'check',
    'client',
    'api',
    'replica',
    'trail',
    'engines',
    'state',
    'storage',
    'replicated-log',
    'rpc',
    'runtime',
  ],
  cli: [
    'history',
    'backup',
    'migration',
    'etcd-data',
    'diagram',
    'sim',
    'check',
    'client',
    'server',
    'bootstrap',
    'page',
    'status',
    'api',
    'replica',
    'storage',
    'replicated-log',
    'nodejs',
    'rpc',
    'tls',
    'runtime',
  ],
};

// A folder may import only folders that precede it, so no cycle between folders can be allowed.
const folders = Object.keys(layers).map((folder) => folder.split('/')[0]);
for (const [position, [folder, below]] of Object.entries(layers).entries()) {
  const later = below.find((other) => folders.includes(other, position));
  if (later)
    throw new Error(`src/${folder} must not import src/${later}, which does not precede it in the layers`);
}

/**
 * The order inside the three largest folders. A subfolder or file imports only those that precede it. The files at the top level that
 * are not listed assemble the others, and come last.
 */
const orders = {
  state: `limits.ts upgrade/thresholds.ts versions.ts mvcc messages auth quotas administration.ts import operation.ts machine-options.ts codec sessions
    validate.ts chunks texts upgrade digest snapshot shards reads usage state.ts parts writes`,
  replica: `change-follower.ts clock-revision.ts majority-clock.ts leases queue requests membership engine state-file directory health snapshots shards`,
  api: `request-throttle.ts traffic access call once.ts table.ts admin kv etcd shards quotas trail usage`,
};

function orderRules(folder, order) {
  const names = order.split(/\s+/);
  const inside = `^src/${folder}/`;
  const anyOf = (some) => `${inside}(${some.join('|').replaceAll('.', '\\.')})(/|$)`;
  return [
    ...names.map((name, position) => ({
      name: `order-${folder}-${name}`,
      comment: `Move what src/${folder}/${name} needs to a place that precedes it in the order.`,
      severity: 'error',
      from: { path: anyOf([name]) },
      to: { path: inside, pathNot: anyOf(names.slice(0, position + 1)) },
    })),
    {
      name: `every-subfolder-of-${folder}-is-ordered`,
      severity: 'error',
      from: { path: `${inside}[^/]+/`, pathNot: anyOf(names) },
      to: {},
    },
  ];
}

/** Folders whose code receives clock, randomness, network and disk from its caller. */
const deterministic =
  '^src/(runtime|replicated-log|storage|state|engines|trail|replica|api|client|check|sim)/';

/** Files in these folders that connect the code to gRPC, to Node.js or to generated messages. */
const adapters = [
  '/(service|[a-z-]+-service)\\.ts$',
  '^src/client/clerk\\.ts$',
  '^src/runtime/crc32\\.ts$',
  '^src/api/(access/|call/owner|kv/pipeline-wire|admin/reflection|etcd/snapshot)',
];
const codecs = [
  '/wire\\.ts$',
  '/[a-z]+-wire\\.ts$',
  '^src/state/(codec/|parts/|writes/entry)',
  '^src/(api|trail)/',
  // The state of shards and the record of a changeover are kept in their messages.
  '^src/state/messages/',
  '^src/(state|replica|sim)/shards/',
  '^src/sim/(auth|archive|quotas)/',
  '^src/sim/monitors/trail\\.ts$',
  '^src/sim/clusters/[a-z]+-connection\\.ts$',
];

/** Programs and workers, which nothing imports. */
const programs =
  '^src/(index|cli/(main|viewd|pbd|pbc)|cli/check/checker-worker|cli/keys/job/guard|cli/sim/worker|nodejs/(code-cache|file-hash-worker|lmdb/writer)|(page|diagram)/browser/main)\\.tsx?$';
const testPrograms = [
  '\\.test\\.ts$',
  '^bench/[^/]+\\.ts$',
  '^test/external/interop/node/client\\.js$',
  '^test/system/deploy/expiring-certificate\\.ts$',
  '^test/external/differential/stop-at-steps\\.ts$',
  '^test/(setup|runner/(run|reporter|no-sockets)|correctness/scenarios/run|external/compatibility/(write-fixtures|write-killed|surface-write|releases/build))\\.ts$',
  '^test/correctness/mutants/(run|subject|substitution)\\.ts$',
  '^test/(system/fuzz/run|system/stress/(run|memory-log|container)|grpc-server/fuzz|nodejs/directory-holder|cli/sim/scripted-worker|system/processes/(many-calls|collect-garbage)|correctness/scenarios/durability/(replica-main|slow-sync))\\.ts$',
];

/** @type {import('dependency-cruiser').IConfiguration} */
export default {
  forbidden: [
    {
      name: 'no-circular-import',
      severity: 'error',
      from: {},
      to: { circular: true },
    },
    // Without circular imports, a program reaches every file if each has an importer. That is much faster to check.
    {
      name: 'no-unused-file',
      comment: 'No program and no public export reaches this file.',
      severity: 'error',
      from: { path: '^src/' },
      module: { path: '^src/', pathNot: programs, numberOfDependentsLessThan: 1 },
    },
    {
      name: 'no-unused-test-file',
      severity: 'error',
      from: {},
      module: { path: '^(test|bench)/', pathNot: testPrograms, numberOfDependentsLessThan: 1 },
    },
    {
      name: 'no-test-code-in-src',
      severity: 'error',
      from: { path: '^src/' },
      to: { path: '^(test|bench)/' },
    },
    {
      name: 'browser-imports-only-the-protocol',
      severity: 'error',
      from: { path: '^src/page/browser/' },
      to: { path: '^(src|gen)/', pathNot: '^src/page/(browser/|(store-)?protocol\\.ts$)' },
    },
    ...Object.entries(layers).map(([folder, below]) => ({
      name: `layer-${folder.replace('/', '-')}`,
      comment: `src/${folder} imports only ${below.join(', ') || 'itself'}.`,
      severity: 'error',
      from: { path: `^src/${folder}/` },
      to: { path: '^src/', pathNot: `^src/(${[folder, ...below].join('|')})/` },
    })),
    ...Object.entries(orders).flatMap(([folder, order]) => orderRules(folder, order)),
    {
      name: 'every-folder-has-a-layer',
      severity: 'error',
      from: { path: '^src/[^/]+/', pathNot: `^src/(${Object.keys(layers).join('|')})/` },
      to: {},
    },
    {
      name: 'simulator-runs-only-deterministic-backups',
      comment: 'These files receive clock, randomness and files from their caller.',
      severity: 'error',
      from: { path: '^src/sim/' },
      to: {
        path: '^src/backup/',
        pathNot: '^src/backup/(archive/|(schedule|restore/(load|reader))\\.ts$)',
      },
    },
    {
      name: 'state-file-behind-its-backend',
      comment:
        'Use backend.ts for a running store, builder.ts to write a new state file, and file.ts to open one.',
      severity: 'error',
      // The three readers merge the versions in memory with those in the file.
      from: { path: '^src/', pathNot: '^src/state/mvcc/(disk/|(reader|view|leased-keys)\\.ts$)' },
      to: { path: '^src/state/mvcc/disk/', pathNot: '/(backend|builder|file)\\.ts$' },
    },
    {
      name: 'old-versions-stay-in-state',
      comment:
        'Use versions.ts. scripts/check-thresholds.js lists the files that may test a flag of an old version.',
      severity: 'error',
      from: { path: '^src/', pathNot: '^src/state/' },
      to: { path: '^src/state/upgrade/' },
    },
    {
      name: 'handlers-serve-one-group',
      comment: 'The routing stage and src/api/shards deal with other groups.',
      severity: 'error',
      from: { path: '^src/api/(etcd|kv)/' },
      to: { path: '/shards/|^src/api/call/(route|placement|copy-memory)\\.ts$' },
    },
    {
      name: 'generated-code-in-adapters-only',
      severity: 'error',
      from: { path: deterministic, pathNot: [...adapters, ...codecs] },
      to: { path: '^gen/' },
    },
    {
      name: 'no-network-in-deterministic-code',
      comment: 'Types are allowed; of the values of rpc only errors and addresses.',
      severity: 'error',
      // The simulated network converts errors as the real one does.
      from: { path: deterministic, pathNot: [...adapters, '^src/sim/network/'] },
      to: {
        path: '^src/(nodejs|rpc)/|node_modules/@grpc',
        pathNot:
          '^src/rpc/(call-error|describe-error|address|decoding|metadata|slow-link|certificate-name)\\.ts$',
        dependencyTypesNot: ['type-only'],
      },
    },
    {
      name: 'no-dynamic-import-in-deterministic-code',
      severity: 'error',
      from: { path: deterministic, pathNot: adapters },
      to: { dynamic: true },
    },
    {
      name: 'no-node-modules-in-deterministic-code',
      severity: 'error',
      from: { path: deterministic, pathNot: [...adapters, '^src/sim/core/(trace|virtual-time)\\.ts$'] },
      to: { dependencyTypes: ['core'], pathNot: '^(node:)?(buffer|events|util|zlib)$' },
    },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'require', 'nodejs', 'types'],
    },
  },
};
