import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../support/free-ports.js';

const root = fileURLToPath(new URL('../../src/', import.meta.url));
const staticImport = /^(?:import|export)\b(?:[^'"=;]*\bfrom)?\s*['"](\.[^'"]+)['"];/gm;

/** Returns the file and all files that it imports statically, directly or indirectly. */
function staticImportsOf(file: string): string[] {
  const loaded = new Set<string>();
  const waiting = [join(root, file)];
  for (let path = waiting.pop(); path !== undefined; path = waiting.pop()) {
    if (loaded.has(path)) continue;
    loaded.add(path);
    for (const [, target] of readFileSync(path, 'utf8').matchAll(staticImport)) {
      if (target !== undefined) waiting.push(resolve(dirname(path), target));
    }
  }
  return [...loaded].map((path) => relative(root, path)).filter((path) => !path.startsWith('..'));
}

/** Code of servers and simulations, except for constants. */
const serverCode = /^(?:server|bootstrap|replica|engines|storage|sim)\//;
const constants = [
  'bootstrap/build-info.js',
  'bootstrap/defaults.js',
  'bootstrap/settings.js',
  'sim/defaults.js',
];
const serverFiles = (files: readonly string[]): string[] =>
  files.filter((file) => serverCode.test(file) && !constants.includes(file));

/** Makes a process print the sizes of the scripts and caches that it has read, and the modules that it has loaded besides. */
const loadReporter = `
  const fs = process.getBuiltinModule('node:fs');
  const read = fs.readFileSync;
  const sizes = [];
  fs.readFileSync = (path, ...rest) => {
    const content = read(path, ...rest);
    if (String(path).includes('.cjs')) sizes.push(content.length);
    return content;
  };
  const packages = process.getBuiltinModule('node:module').createRequire(process.execPath).cache;
  process.on('exit', () => fs.writeSync(3, JSON.stringify([sizes, Object.keys(packages), process.moduleLoadList])));`;

const sum = (sizes: readonly number[]): number => sizes.reduce((total, size) => total + size, 0);
const chunkFolder = join(root, 'cli/main.bundle');
const wholeBytes = (): number =>
  sum(['cjs', 'cjs.cache'].map((ending) => statSync(`${chunkFolder}.${ending}`).size));

function runReported(words: readonly string[]) {
  const preload = `--import=data:text/javascript,${encodeURIComponent(loadReporter)}`;
  const { stderr, stdout, output } = spawnSync(
    process.execPath,
    [preload, join(root, 'cli/main.js'), ...words],
    { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe', 'pipe'] },
  );
  const [sizes, packages, builtins] = JSON.parse(output[3]!) as [number[], string[], string[]];
  return { text: stdout + stderr, sizes, packages, builtins };
}

describe('The bundled command', () => {
  for (const [words, limitBytes] of Object.entries({
    'get key': 2_200_000,
    'put key value': 2_200_000,
    'del key': 2_200_000,
    list: 2_300_000,
    export: 2_300_000,
    'lease list': 2_300_000,
    'compact 1': 2_800_000,
    status: 2_800_000,
    'member list': 2_800_000,
    'quota list': 2_800_000,
    'shard list': 2_800_000,
  })) {
    it(`reads few files with little code and bytecode, and loads no package: ${words}`, async () => {
      const [port] = await freePorts(1);
      const flags = ['--endpoints', `127.0.0.1:${port}`, '--timeout', '50ms', '--json'];
      const { text, sizes, packages, builtins } = runReported([...words.split(' '), ...flags]);
      expect(text, 'it has called the endpoint').to.include(`:${port}`);
      expect(sum(sizes)).to.be.within(500_000, limitBytes);
      expect(sizes).to.have.length.at.most(30);
      expect(packages).to.deep.equal([]);
      expect(builtins).to.include('NativeModule http2');
      for (const name of ['child_process', 'worker_threads'])
        expect(builtins).not.to.include(`NativeModule ${name}`);
    });
  }

  it('has no second copy of the server', () => {
    const chunks = readdirSync(chunkFolder).filter((name) => name.endsWith('.cjs'));
    const sizes = chunks.map((name) => statSync(join(chunkFolder, name)).size);
    expect(sum(sizes)).to.be.below(statSync(`${chunkFolder}.cjs`).size / 3);
  });

  it('has the bytecode of a trial that gets as far as a call', () => {
    const words = readFileSync(join(chunkFolder, 'main.cjs.trial'), 'utf8').split('\n');
    expect(runReported(words).text).to.include('"kind":"timed-out"');
  });

  it('has only the bytecode of a server that gets as far as its listener', () => {
    const words = readFileSync(`${chunkFolder}.cjs.trial`, 'utf8').split('\n');
    expect(runReported(words).text).to.include('cannot listen on unix:');
    expect(statSync(`${chunkFolder}.cjs.cache`).size).to.be.within(2_000_000, 6_000_000);
  });

  for (const words of ['serve', 'etcd', 'viewd', 'dev'])
    it(`reads the whole bundle as it starts, so that it outlives its installation: ${words}`, () => {
      expect(sum(runReported([words, '--help']).sizes)).to.equal(wholeBytes());
    });

  for (const words of ['member salvage', '-- serve', 'shell'])
    it(`reads the whole bundle for an action that the chunks lack: ${words}`, () => {
      expect(sum(runReported([...words.split(' '), '--unknown']).sizes)).to.equal(wholeBytes());
    });
});

describe('Lazy loading of commands', () => {
  it('parses the command line without code of servers and simulations', () => {
    const files = ['cli/process.js', 'cli/program.js'].flatMap(staticImportsOf);
    expect(files).to.include('cli/flags.js');
    expect(serverFiles(files)).to.deep.equal([]);
  });

  for (const command of [
    'keys/commands',
    'keys/export',
    'keys/import',
    'keys/lease',
    'keys/list',
    'keys/lock',
    'keys/transaction',
    'member/commands',
    'shell/command',
    'status/command',
  ]) {
    it(`runs a client command without code of servers and simulations: ${command}`, () => {
      const files = staticImportsOf(`cli/${command}.js`);
      expect(files).to.include('rpc/channel.js');
      expect(serverFiles(files)).to.deep.equal([]);
    });
  }

  it('starts a replica or a client without OpenTelemetry and prom-client', () => {
    const importsLibrary = (file: string) =>
      /from '(@opentelemetry|prom-client)/.test(readFileSync(join(root, file), 'utf8'));
    const files = ['cli/serve/command.js', 'server/start-primary-backup.js', 'client/clerk.js'].flatMap(
      staticImportsOf,
    );
    expect(files.filter(importsLibrary)).to.deep.equal([]);
    expect(importsLibrary('server/monitoring/tracing.js')).to.equal(true);
  });

  it('loads the code of replicas for serve', () => {
    expect(serverFiles(staticImportsOf('cli/serve/command.js'))).to.include('replica/replica.js');
  });
});
