// Selects test files for the Makefile. The folder or the name of a file determines its tier; see docs/internals/testing.md.
//
//   tier NAME...    prints the compiled files of these tiers, in the order in which they should start
//   parts NAME...   prints the source files of these parts of `make test-all`, or of all parts
//   left-out        prints the source files that only `make test-all` runs
//   check FILE...   fails unless each of these files belongs to a part
//   check-parts     fails unless each file belongs to a part, or to a target of its own
//
//   --files 'A B'   limits a tier to these source files
//   --slow          adds the files of test/slow-files.txt
//   --exhaustive    adds those, and *.soak.test.ts
import { readdirSync, readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { ownTargets, parts } from './test-parts.js';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    files: { type: 'string', default: '' },
    slow: { type: 'boolean' },
    exhaustive: { type: 'boolean' },
  },
});

const wordsOf = (text) => text.match(/\S+/g) ?? [];
const beginsWith = (prefixes) => (file) =>
  wordsOf(prefixes).some((prefix) => file.startsWith(`test/${prefix}`));

/** The compiler ignores names that begin with a dot, such as those that macOS adds to an archive. */
const allFiles = readdirSync('test', { recursive: true })
  .map((path) => `test/${path}`)
  .filter((path) => path.endsWith('.test.ts') && !path.includes('/.'))
  .sort();
const filesOfParts = allFiles.filter((file) => !beginsWith(ownTargets)(file));
const partOf = (file) => Object.keys(parts).find((name) => beginsWith(parts[name])(file));

const slowFiles = new Set(
  readFileSync('test/slow-files.txt', 'utf8')
    .match(/^[a-z]\S*/gm)
    .map((name) => `test/${name}.test.ts`),
);

function isLeftOut(file) {
  if (flags.exhaustive) return false;
  return file.endsWith('.soak.test.ts') || (slowFiles.has(file) && !flags.slow);
}

/** A file belongs to the first tier that it matches. The folders in `first` are slow, so they start early, and fast files fill the end. */
const tiers = {
  compat: { matches: beginsWith('external/compatibility/releases/') },
  'apps-isolated': {
    matches: beginsWith('external/apps/bucket/ external/apps/kubernetes/ external/apps/release/'),
  },
  apps: { matches: beginsWith('external/apps/') },
  deploy: { matches: beginsWith('system/deploy/') },
  machines: { matches: beginsWith('system/machines/') },
  'all-rows': { matches: beginsWith('tooling/bench/all-rows.') },
  docs: { matches: beginsWith('system/linux/docs/') },
  linux: { matches: beginsWith('system/linux/') },
  page: { matches: beginsWith('page/') },
  interop: { matches: beginsWith('external/interop/ external/differential/'), first: 'external/interop/' },
  labs: {
    matches: (file) =>
      /^test\/correctness\/scenarios\/(omnipaxos|primary-backup|kvpaxos|paxos|view)\//.test(file),
    first: 'correctness/scenarios/omnipaxos/',
  },
  real: {
    matches: (file) =>
      beginsWith('correctness/scenarios/ system/processes/')(file) || /\.real(\.soak)?\.test\.ts$/.test(file),
    first: 'external/compatibility/ correctness/scenarios/ system/processes/',
  },
  deterministic: {
    matches: () => true,
    first: 'sim/ correctness/contract/ check/ state/snapshot/ engines/ storage/',
  },
};

const tierOf = (file) => Object.keys(tiers).find((name) => tiers[name].matches(file));

function filesOfTier(name) {
  const named = wordsOf(flags.files);
  const isSelected = (file) => (named.length > 0 ? named.includes(file) : !isLeftOut(file));
  const { first = '' } = tiers[name];
  const files = allFiles.filter((file) => tierOf(file) === name && isSelected(file));
  const slow = wordsOf(first).flatMap((prefix) => files.filter(beginsWith(prefix)));
  return [...new Set([...slow, ...files])].map((file) => `build/${file.replace(/ts$/, 'js')}`);
}

function fail(message) {
  console.error(message);
  process.exit(1);
}

const commands = {
  tier: (names) => names.flatMap(filesOfTier),
  parts: (names) => {
    const known = Object.keys(parts);
    const selected = names.join() === 'all' ? known : names;
    if (selected.length === 0 || !selected.every((name) => known.includes(name)))
      fail(`PART must be one of: ${known.join(' ')}`);
    return filesOfParts.filter((file) => selected.includes(partOf(file)));
  },
  'left-out': () => filesOfParts.filter(isLeftOut),
  check: (files) => {
    if (files.length === 0 || !files.every((file) => filesOfParts.includes(file)))
      fail('FILES must name files of test-all, such as test/tidy.test.ts');
    return [];
  },
  'check-parts': () => {
    const homeless = filesOfParts.filter((file) => partOf(file) === undefined);
    if (homeless.length > 0) fail(`scripts/test-parts.js has no part for ${homeless.join(' ')}`);
    return [];
  },
};

const [command, ...words] = positionals;
for (const file of commands[command](words)) console.log(file);
