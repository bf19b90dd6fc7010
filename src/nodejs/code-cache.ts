import type { Script } from 'node:vm';
import { setV8Flag } from './v8-flags.js';

// Compiling a bundle takes a third of a start, and the cache of Node.js needs a writable folder. A bundle is a script in ASCII whose value
// is a `Program`. A folder beside it can hold a part of the same code as several such scripts, its chunks.

// An `import` of a built-in module evaluates all of its lazy exports, which would add a tenth to the time of a client command.
const { existsSync, globSync, readFileSync, writeFileSync } = process.getBuiltinModule('node:fs');
const { basename, dirname, join } = process.getBuiltinModule('node:path');
const { fileURLToPath, pathToFileURL } = process.getBuiltinModule('node:url');
const vm = process.getBuiltinModule('node:vm');
const { crc32 } = process.getBuiltinModule('node:zlib');

interface Module {
  exports?: unknown;
}

type Program = (require: (specifier: string) => unknown, module: Module, bundleUrl: string) => void;

export const chunkFolderOf = (path: string): string => path.replace(/\.cjs$/, '');

const checksumBytes = 4;
const cachePathOf = (path: string): string => `${path}.cache`;

/** V8 compares only its version, its flags and the length of the source, and would run damaged bytecode. */
const checksumOf = (source: Buffer, code: Buffer): number =>
  crc32(code, crc32(source, crc32(`${process.version} ${process.platform} ${process.arch}`)));

/** Returns undefined unless the cache is intact and was written for this source by this version of Node.js. */
function cachedCode(path: string, source: Buffer): Buffer | undefined {
  try {
    const file = readFileSync(cachePathOf(path));
    const code = file.subarray(checksumBytes);
    return file.readUInt32LE(0) === checksumOf(source, code) ? code : undefined;
  } catch {
    return undefined;
  }
}

/** Stores the bytecode of a bundle beside it and each of its chunks. */
export function writeCodeCache(path: string): void {
  const folder = chunkFolderOf(path);
  const scripts = [path, ...globSync('*.cjs', { cwd: folder }).map((name) => join(folder, name))];
  const tried = scripts.flatMap((first) => (existsSync(trialPathOf(first)) ? runTrial(path, first) : []));
  for (const chunk of scripts.filter((script) => !tried.includes(script))) {
    setV8Flag('--no-lazy');
    const script = new vm.Script(readFileSync(chunk, 'latin1'), { filename: chunk });
    // The cache records the flags, which must be those of the processes that load it.
    setV8Flag('--lazy');
    writeCacheOf(chunk, script);
  }
}

function writeCacheOf(path: string, script: Script): void {
  const code = script.createCachedData();
  const checksum = Buffer.alloc(checksumBytes);
  checksum.writeUInt32LE(checksumOf(readFileSync(path), code));
  writeFileSync(cachePathOf(path), Buffer.concat([checksum, code]));
}

/** This file holds the arguments of a typical short run that begins with the script, one in each line. */
export const trialPathOf = (script: string): string => `${script}.trial`;

/**
 * Returns the scripts that the trial has loaded. Their caches hold only the functions that it has called, because loading the others
 * would take longer than compiling the few that a run needs, and a server would keep them in memory.
 */
function runTrial(path: string, first: string): string[] {
  const words = readFileSync(trialPathOf(first), 'utf8').split('\n');
  const script = `(await import(${JSON.stringify(import.meta.url)})).runAsTrial(...process.argv.splice(1, 2, ''))`;
  const { error, output } = process
    .getBuiltinModule('node:child_process')
    .spawnSync(process.execPath, ['--input-type=module', '--eval', script, path, first, ...words], {
      // The variables of Synod could lead the trial to a real cluster.
      env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('SYNOD_'))),
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
      encoding: 'utf8',
    });
  if (error !== undefined) throw error;
  return (output[3] ?? '').split('\n');
}

/** Runs in the process of `runTrial`. */
export function runAsTrial(path: string, first: string): void {
  runBundle(pathToFileURL(path), first === path ? undefined : basename(first), (absolute) => {
    // The cache records this path, which must stay relative for a release.
    const filename = join(dirname(first), basename(absolute));
    const script = new vm.Script(readFileSync(filename, 'latin1'), { filename });
    process.once('exit', () => {
      writeCacheOf(filename, script);
      writeFileSync(3, `${filename}\n`);
    });
    return script;
  });
}

/** `cachedDataRejected` of the result is false if the cache was used. */
export function compileBundle(path: string): Script {
  const source = readFileSync(path);
  const cachedData = cachedCode(path, source);
  return new vm.Script(source.toString('latin1'), { filename: path, ...(cachedData && { cachedData }) });
}

/** Returns the exports of the bundle. @param firstChunk runs in its place; each further chunk is read when it is first required */
export function runBundle(url: URL, firstChunk?: string, compile = compileBundle): unknown {
  const requireExternal = (specifier: string): unknown =>
    process.getBuiltinModule(specifier) ??
    process.getBuiltinModule('node:module').createRequire(url)(specifier);
  const modules = new Map<string, Module>();
  const load = (path: string): unknown => {
    const loaded = modules.get(path);
    if (loaded !== undefined) return loaded.exports;
    const require = (specifier: string): unknown =>
      specifier.startsWith('.') ? load(join(dirname(path), specifier)) : requireExternal(specifier);
    const module: Module = {};
    const program = compile(path).runInThisContext() as Program;
    program(require, module, url.href);
    // Imports are never circular, so a chunk is registered only once it has run without an error.
    modules.set(path, module);
    return module.exports;
  };
  const whole = fileURLToPath(url);
  return load(firstChunk === undefined ? whole : join(chunkFolderOf(whole), firstChunk));
}
