// Compiles the product to build/, unless its sources are as they were at the last build. `make lint` checks the types.
//
//   --tests        compiles the tests and benchmarks too
//   --incremental  compiles only edited files. Without this flag, the result is always that of an empty build/
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { chmod, copyFile, mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { parseArgs } from 'node:util';
import { buildPages } from './build-pages.js';
import { readJson, run, stampPaths, updateCheckout } from './checkout.js';

const { values: flags } = parseArgs({
  options: { tests: { type: 'boolean' }, incremental: { type: 'boolean' } },
});

const compiler = 'node_modules/typescript/bin/tsc';
const node = (...words) => run(process.execPath, words);
const remove = (...paths) => Promise.all(paths.map((path) => rm(path, { recursive: true, force: true })));

/** Editors and macOS leave files whose names begin with a dot. */
const filesBelow = (folder) =>
  readdirSync(folder, { withFileTypes: true })
    .filter(({ name }) => !name.startsWith('.') && name !== 'fixtures' && name !== 'node_modules')
    .flatMap((entry) =>
      entry.isDirectory() ? filesBelow(`${folder}/${entry.name}`) : `${folder}/${entry.name}`,
    );

const settings = [
  ...readdirSync('.').filter((name) => /^(package|tsconfig).*\.json$/.test(name)),
  ...filesBelow('scripts'),
];

/** A stamp is removed before the first output changes, and written after the last, so an interrupted build is repeated whole. */
const product = {
  name: 'src',
  stampPath: stampPaths.product,
  project: 'tsconfig.build.json',
  sources: () => ['src', 'gen', 'proto'].flatMap(filesBelow),
  outputs: ['build/src', 'build/gen', 'build/bin'],
  program: 'build/src/cli/main.js',
};
const tests = {
  name: 'test',
  stampPath: stampPaths.tests,
  project: 'tsconfig.test.json',
  sources: () => ['test', 'bench'].flatMap(filesBelow).filter((path) => path.endsWith('.ts')),
  outputs: ['build/test', 'build/bench'],
  program: 'build/test/correctness/scenarios/durability/replica-main.js',
};

const requested = flags.tests ? [product, tests] : [product];

function versionOf(path) {
  const found = statSync(path, { throwIfNoEntry: false });
  return `${found?.size} ${found?.mtimeMs}`;
}

/** Returns the versions of the sources, and the work that they need: `none`, `edits` or `all`. */
function planOf({ stampPath, sources }) {
  const versions = Object.fromEntries([...settings, ...sources()].map((path) => [path, versionOf(path)]));
  const last = readJson(stampPath);
  if (last === undefined || (!last.isClean && !flags.incremental)) return { versions, work: 'all' };
  const paths = Object.keys({ ...last.versions, ...versions });
  const changed = paths.filter((path) => versions[path] !== last.versions[path]);
  if (changed.length === 0) return { versions, work: 'none', isClean: last.isClean };
  // The compiler would leave the output of a deleted file, and the pages are a project of their own.
  const isEdit = (path) => path in versions && path.endsWith('.ts') && !path.includes('/browser/');
  return { versions, work: flags.incremental && changed.every(isEdit) ? 'edits' : 'all' };
}

const cacheOf = ({ name }) => `build/.cache/${name}`;
/** The bundler replaces a program, and the compiler writes it again only after an edit. */
const unbundledOf = (part) => `${cacheOf(part)}/${basename(part.program)}`;

async function compile(part, work) {
  if (work === 'all') await remove(...part.outputs, cacheOf(part));
  else await copyFile(unbundledOf(part), part.program);
  if (work === 'none') return;
  const record = ['--incremental', '--tsBuildInfoFile', `${cacheOf(part)}/tsbuildinfo`];
  await node(compiler, '--noCheck', ...record, '--project', part.project);
  await copyFile(part.program, unbundledOf(part));
}

async function addCommands() {
  await mkdir('build/bin', { recursive: true });
  for (const [command, module] of Object.entries({ synod: 'main', viewd: 'viewd', pbd: 'pbd', pbc: 'pbc' })) {
    await chmod(`build/src/cli/${module}.js`, 0o755);
    await remove(`build/bin/${command}`);
    await symlink(`../src/cli/${module}.js`, `build/bin/${command}`);
  }
}

async function finishProduct(work) {
  await Promise.all([
    node('scripts/bundle.js', product.program, '--chunks'),
    node('scripts/bundle-client.js'),
  ]);
  await addCommands();
  await writeFile('build/commit', execFileSync('/bin/sh', ['release/commit.sh']));
  if (work !== 'all') return;
  await buildPages((project) => node(compiler, '--noCheck', '--project', project));
  const descriptors = ['build', '--as-file-descriptor-set', '--output', 'build/descriptors.binpb'];
  // buf fails if it cannot create its cache, which is in the home directory by default.
  const variables = { BUF_CACHE_DIR: 'build/.cache/buf' };
  await run(process.execPath, ['node_modules/@bufbuild/buf/bin/buf', ...descriptors], { variables });
}

async function build() {
  if (!existsSync(compiler)) throw new Error('the build needs the devDependencies; run make');
  const plans = new Map(requested.map((part) => [part, planOf(part)]));
  const productWork = plans.get(product).work;
  // The program of the tests has the product in its bundle, so it is outdated with the product.
  const parts = [...(productWork === 'none' ? [] : [product]), ...(flags.tests ? [tests] : [])];
  console.error(`building ${parts.map(({ name }) => name).join(' and ')}`);
  await remove(tests.stampPath, ...parts.map(({ stampPath }) => stampPath));
  await Promise.all(parts.map((part) => compile(part, plans.get(part).work)));
  await Promise.all(
    parts.map((part) =>
      part === product ? finishProduct(productWork) : node('scripts/bundle.js', part.program),
    ),
  );
  for (const part of parts) {
    const { versions, work, isClean = work === 'all' } = plans.get(part);
    await writeFile(part.stampPath, JSON.stringify({ isClean, versions }));
  }
}

await updateCheckout(() => requested.every((part) => planOf(part).work === 'none'), build);
