import type { Rule } from './rule.js';
import { tutorial } from './tutorial.js';

const ready = /^ready: /m;
const listening = /^replica \d+ pid /m;
const all = [1, 2, 3];
const backups = { '/var/backups/synod': 'backups' };
const example = '--endpoints 127.0.0.1:7701';
const inLab: Rule[] = [{ command: '', notRun: 'make deploy-test follows this page' }];
const shortCheck = { replace: { '1m': '1s' }, prints: /^linearizable/m };
const shortSim: Rule = { command: 'make sim', append: 'SEEDS=1 JOBS=1 ENGINE=paxos' };
const shortBench: Rule = {
  command: 'make bench',
  append: `--dry-run | grep versus-etcd.js | sed "s|$| --only put-cold --seconds 1 --data-dir $TMPDIR|" | sh`,
  prints: /^\| Put on a new cluster +\| +[1-9]/m,
};

/**
 * Every line of an indented block or a block of `sh`, and every block of `js`, runs as written and must exit with 0. The commands
 * of a page share one shell, which begins without a cluster. A command that needs more gets a rule here: see `Rule`.
 */
export const rules: Readonly<Record<string, readonly Rule[]>> = {
  'docs/shards/shards.md': [
    { command: 'dev --groups', ready },
    { command: /^kubectl/, notRun: 'test/external/apps/kubernetes applies the manifests' },
    { command: 'shard where', prints: /^3$/m },
    { command: 'get acme', prints: /^gold$/m },
  ],
  'docs/operate/backup-to-s3.md': [{ command: '', notRun: 'test/external/apps/bucket follows this page' }],
  'docs/shards/shard-recovery.md': [
    { command: '', notRun: 'test/api/shards/restore.real follows these runbooks' },
  ],
  'README.md': [
    { command: '--engine paxos', ready },
    { command: 'make run', ready },
    { command: 'KVService/Get', prints: /"value": "hello"/ },
    { command: 'get greeting', prints: /^hello$/m },
    { command: 'check --duration', ...shortCheck },
    { command: 'sim --engine omnipaxos', replace: { '100': '1' } },
    { command: 'make test', notRun: 'CI runs it' },
  ],
  'CONTRIBUTING.md': [{ command: '', notRun: 'they rewrite or test the whole clone' }],
  'docs/operate/trail.md': [
    {
      command: 'synod history',
      before: `./synod put config/a 1; moment=$(date '+%F %T.%3N'); sleep 0.01; ./synod del config/a`,
      append: '--wide',
      prints: / 127\.0\.0\.1 +delete /,
    },
    { command: 'synod undo', replace: { "'1m ago'": '"$moment"' }, prints: /^restore "config\/a"$/m },
  ],
  'docs/operate/quotas.md': [{ command: 'quota list', prints: /of 500000/ }],
  'docs/operate/space-and-traffic.md': [{ command: './synod top', append: '--count 1', prints: /WRITES/ }],
  'docs/operate/backup.md': [
    { command: 'synod serve', replace: backups, ready: listening, after: 'serving 7701' },
    { command: 'snapshot save', before: `synod put color red ${example}` },
    { command: 'synod dev', ready, after: 'etcdctl --endpoints 127.0.0.1:7501 get color | grep -x red' },
    {
      command: /namespaces?.shop/,
      notRun: 'test/external/apps/kubernetes/undo-namespace runs these commands',
    },
    {
      command: 'backup verify',
      before: "eventually 'synod backup verify backups'",
      replace: backups,
      prints: /equals the cluster/,
    },
    {
      command: 'synod history',
      before: `synod put config/a 0 ${example}`,
      replace: backups,
      prints: /create +1B/,
    },
    {
      command: 'synod undo',
      before: [
        `synod put config/a 1 ${example}`,
        `until t=$(date -d '1 second ago' '+%F %T'); synod undo config/ --to "$t" --archive backups ${example} | grep 'as at'; do sleep 0.3; done`,
        `synod del config/a ${example}`,
      ].join('; '),
      replace: { ...backups, "'2026-12-30 14:04'": '"$t"' },
      prints: /^restore "config\/a"$/m,
    },
    { command: 'backup list', replace: backups, prints: /^FROM/m },
    { command: '--at ', replace: { ...backups, "'10m ago'": '"$t"' }, prints: /^keys +2$/m },
  ],
  'docs/start/tutorial.md': tutorial,
  'docs/reference/migration.md': [
    {
      command: 'save etcd.db',
      // A replica of Synod stands in for etcd.
      before: `synod serve --id 1 --peers 1=127.0.0.1:2479 & old=$!; serving 2379 && etcdctl put app/a b`,
      after: 'kill $(pid_at 2379); wait $old; true',
    },
    {
      command: 'etcd --data-dir restored',
      ready: listening,
      after: 'serving 2379 && etcdctl get app/a | grep -x b',
    },
  ],
  'docs/from-etcd/moving-from-etcd.md': [
    {
      command: /admin\.token|--relay-listen|--connections|systemctl|migrate-back/,
      notRun: 'move.test.ts runs it beside etcd',
    },
  ],
  'docs/operate/sizing.md': [{ command: 'max-old-space-size', prints: /^8\d{3}$/m }],
  'docs/operate/checking-linearizability.md': [{ command: 'check --duration', ...shortCheck }],
  'docs/develop/clients.md': [
    { command: 'new Clerk', prints: /^hello$/m },
    { command: 'synod shell', mention: true, append: '<<< "get greeting"', prints: /hello/ },
    { command: 'retry.mjs', prints: /stored: one;$/m },
  ],
  'docs/reference/clerk.md': [{ command: 'new Clerk', prints: /^hello, world$/m }],
  'docs/internals/paxos.md': [
    { command: 'make run', ready },
    { command: 'paxos-library.mjs', prints: /^peer 3: slot 0 is decided/m },
  ],
  'docs/operate/deployment.md': inLab,
  'docs/operate/helm.md': inLab,
  'docs/from-etcd/kubernetes.md': inLab,
  'docs/reference/kubeadm-snapshot.md': inLab,
  'docs/operate/members.md': [
    { command: 'kill', replace: { PID: '$(pid_at 7103)' } },
    { command: 'serve --join', ready: listening, after: 'serving 7101 7102 7104' },
  ],
  'docs/start/install.md': [
    { command: '', notRun: 'it needs the release; test/external/apps/release follows it' },
  ],
  'docs/develop/gateway.md': [{ command: 'kv/range', prints: /"value":"aGVsbG8="/ }],
  'docs/develop/etcd-api.md': [
    { command: '--prefix gree', prints: /^hello$/m },
    {
      command: 'user add root',
      before: 'synod serve --id 1 --peers 1=127.0.0.1:2479 & serving 2379',
    },
  ],
  'docs/operate/troubleshooting.md': inLab,
  'docs/reference/performance.md': [
    { command: 'ARGS=--help', append: '--dry-run | grep versus-etcd.js | sh', prints: /^Usage/m },
    { ...shortBench, command: '../earlier', before: 'ln -s "$PWD" ../earlier' },
    {
      ...shortBench,
      command: '--page docs',
      before: 'mkdir -p docs/reference && cp "$clone/docs/reference/performance.md" docs/reference',
    },
    shortBench,
    { command: 'start.js', append: '--keys 1000 --rounds 1' },
    { command: 'apply.js', ready: /\d.*\n/ },
  ],
  'docs/operate/security.md': [
    { command: 'dev --tls', mention: true, ready, after: 'clean_up' },
    { command: 'certs tls', before: 'machines', after: 'cp tls/* .' },
    { command: 'synod serve', on: all, replace: { '--id 1': '--id $MACHINE' }, ready: listening },
    { command: 'get greeting', before: 'healthy 1', exitCode: 1, after: 'clean_up' },
  ],
  'docs/internals/simulation.md': [shortSim, { command: 'sim --totals', mention: true }],
  'docs/internals/testing.md': [
    { command: /make test TEST=|mocha/, replace: { '**': 'acceptor*' }, prints: /[1-9]\d* pass(ed|ing)/ },
    { command: /^make test-(all|machines)/, notRun: 'the nightly workflow consists of these' },
    { command: 'make stress', notRun: 'a seed takes minutes; system/stress/stress.real runs a short one' },
    {
      command: 'make scenarios',
      before: 'ln -sfn "$clone/.git" .git',
      append: 'RUNS=1 SUITE=view',
      prints: /: 1 runs, 0 failed/,
    },
    {
      command: /^make mutants$/,
      append: "ARGS='--only none-paxos --limit 1'",
      prints: /^1 of 1 as expected/m,
    },
    { command: 'make fuzz', append: 'COUNT=50' },
    { command: 'fuzz.js', replace: { '10000000': '1000' } },
  ],
  'examples/README.md': [{ command: '', notRun: 'external/interop/examples runs the commands of this page' }],
};

/** Pages that continue in the shell of another page, and use its cluster. */
export const continuations: Readonly<Record<string, readonly string[]>> = {
  'README.md': [
    'docs/operate/space-and-traffic.md',
    'docs/operate/quotas.md',
    'docs/operate/trail.md',
    'docs/operate/checking-linearizability.md',
    'docs/operate/monitoring.md',
    'docs/develop/etcd-api.md',
    'docs/develop/gateway.md',
    'docs/develop/clients.md',
    'docs/reference/clerk.md',
  ],
  'docs/start/tutorial.md': [
    'docs/reference/migration.md',
    'docs/from-etcd/moving-from-etcd.md',
    'docs/operate/upgrade.md',
    'docs/operate/sizing.md',
    'docs/operate/members.md',
  ],
};
