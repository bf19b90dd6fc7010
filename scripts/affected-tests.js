// Ranks test files by how specifically they depend on changed files. `.ci/run` has time for only the first of them.
//
// A file depends on each file whose path it names, in an import or otherwise. Every command of `synod` is loaded by the same program, so
// a test depends only on the commands that it or its helpers name. This is a guess from the text; `make test-all` runs everything.
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';

const program = 'src/cli/program.ts';
const isDefinition = (file) => /^src\/cli\/[^/]+\/definition\.ts$/.test(file);
/** Of the product, only `synod dev` runs commands as processes. */
const canRunCommands = (file) => !file.startsWith('src/') || file.startsWith('src/cli/dev/');

const lazyImport = /import\('([^']+)'\)/g;
const quotedPath = /(?<=['"`])[\w./-]+\.\w+(?=['"`])/g;
const pathFromRoot = /\b(?:build|test|scripts)\/[\w./-]+/g;
const commandWord = /(?<=['"`]|synod )[a-z][a-z-]*(?=['"` ])/g;

function memoized(compute) {
  const results = new Map();
  return (key) => {
    if (!results.has(key)) results.set(key, compute(key));
    return results.get(key);
  };
}

const isFile = memoized((path) => {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
});

/** The text of a file without its comment lines and its imports of types, which do not run. */
const codeOf = memoized((file) => {
  if (!/\.(tsx?|[cm]?js|sh|md)$/.test(file)) return '';
  return readFileSync(file, 'utf8')
    .replaceAll(/^ *(\/\/|\/\*|\* |# ).*/gm, '')
    .replaceAll(/^(import|export) type [^;=]*;/gm, '');
});

/** Returns the source of the file that a path names, or nothing. */
function sourceOf(path, namingFile) {
  if (path.startsWith('build/bin')) return ['src/cli/main.ts'];
  const places = [join(dirname(namingFile), path), join(path.replace(/^build\//, ''))];
  const candidates = places.flatMap((place) =>
    ['.ts', '.tsx', '.js'].map((end) => place.replace(/\.js$/, end)),
  );
  return candidates.find(isFile) ?? [];
}

const filesNamedBy = memoized((file) => {
  if (file.endsWith('.md')) return [];
  const code = isDefinition(file) ? codeOf(file).replaceAll(lazyImport, '') : codeOf(file);
  const paths = [...(code.match(quotedPath) ?? []), ...(code.match(pathFromRoot) ?? [])];
  return paths.flatMap((path) => sourceOf(path, file));
});

/** Lists each definition with the commands that its examples run, and the files that it loads for them. */
function commandsOfProgram() {
  const definitions = readdirSync('src/cli')
    .map((folder) => `src/cli/${folder}/definition.ts`)
    .filter(isFile);
  return definitions.map((file) => ({
    names: codeOf(file).match(/(?<=example:\s{1,20}['"`]synod )[a-z-]+/g) ?? [],
    files: [...codeOf(file).matchAll(lazyImport)].flatMap(([, path]) => sourceOf(path, file)),
  }));
}

/** Returns the number of steps from a test to each file that it reaches. */
function distancesFrom(test, nextFiles) {
  const distances = new Map([[test, 0]]);
  for (const [file, distance] of distances)
    for (const next of nextFiles(file)) if (!distances.has(next)) distances.set(next, distance + 1);
  return distances;
}

/** The build bundles the code for browsers, so no file names it. */
function distanceTo(file, { test, distances }) {
  const isShown = test.startsWith('test/page/') && /^src\/\w+\/browser\//.test(file);
  return isShown ? 1 : distances.get(file);
}

/**
 * Returns the tests that depend on a changed file, the most specific first. Each changed file divides one point among the tests that reach
 * it, and each further step halves a test's share. A test ranks by its largest share, so a changed test, or the only test of a changed
 * file, precedes the many tests of a common file.
 * @param changedFiles the latest first, which decides between equal shares
 */
export function affectedTests(tests, changedFiles) {
  const commands = commandsOfProgram();
  const filesAndCommandsNamedBy = memoized((file) => {
    const words = canRunCommands(file) ? new Set(codeOf(file).match(commandWord)) : new Set();
    const named = commands.filter(({ names }) => names.some((name) => words.has(name)));
    return [...filesNamedBy(file), ...named.flatMap(({ files }) => files)];
  });
  const dependencies = tests.map((test) => {
    const imported = distancesFrom(test, filesNamedBy);
    const distances = imported.has(program) ? distancesFrom(test, filesAndCommandsNamedBy) : imported;
    return { test, distances };
  });
  const shares = changedFiles.flatMap((file) => {
    const weights = dependencies
      .filter((reached) => distanceTo(file, reached) !== undefined)
      .map((reached) => ({ test: reached.test, weight: 2 ** -distanceTo(file, reached) }));
    const total = weights.reduce((sum, { weight }) => sum + weight, 0);
    return weights.map(({ test, weight }) => ({ test, share: weight / total }));
  });
  shares.sort((one, other) => other.share - one.share);
  return [...new Set(shares.map(({ test }) => test))];
}
