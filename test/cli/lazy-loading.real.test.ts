import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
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
const constants = ['bootstrap/build-info.js', 'bootstrap/defaults.js', 'sim/defaults.js'];
const serverFiles = (files: readonly string[]): string[] =>
  files.filter((file) => serverCode.test(file) && !constants.includes(file));

/** Makes a process print the size of the chunks that it has read, and the modules that it has loaded besides. */
const loadReporter = `
  const fs = process.getBuiltinModule('node:fs');
  const read = fs.readFileSync;
  let bytes = 0;
  fs.readFileSync = (path, ...rest) => {
    const content = read(path, ...rest);
    if (String(path).endsWith('.cjs')) bytes += content.length;
    return content;
  };
  const packages = process.getBuiltinModule('node:module').createRequire(process.execPath).cache;
  process.on('exit', () => fs.writeSync(3, JSON.stringify([bytes, Object.keys(packages), process.moduleLoadList])));`;

describe('The bundled command', () => {
  for (const words of [
    'get key',
    'put key value',
    'del key',
    'list',
    'export',
    'lease list',
    'compact 1',
    'status',
    'member list',
    'quota list',
    'shard list',
  ]) {
    it(`reads a quarter of the bundle at most, and loads no package: ${words}`, async () => {
      const [port] = await freePorts(1);
      const preload = `--import=data:text/javascript,${encodeURIComponent(loadReporter)}`;
      const flags = ['--endpoints', `127.0.0.1:${port}`, '--timeout', '50ms'];
      const { stderr, stdout, output } = spawnSync(
        process.execPath,
        [preload, join(root, 'cli/main.js'), ...words.split(' '), ...flags],
        { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe', 'pipe'] },
      );
      expect(stdout + stderr, 'it has called the endpoint').to.include(`:${port}`);
      const [bytes, packages, builtins] = JSON.parse(output[3]!) as [number, string[], string[]];
      expect(bytes).to.be.within(500_000, 2_000_000);
      expect(packages).to.deep.equal([]);
      expect(builtins).to.include('NativeModule http2');
      for (const name of ['child_process', 'worker_threads'])
        expect(builtins).not.to.include(`NativeModule ${name}`);
    });
  }

  for (const command of ['serve', 'etcd', 'viewd', 'dev'])
    it(`reads the whole bundle as it starts, so that it outlives its installation: ${command}`, () => {
      const preload = `--import=data:text/javascript,${encodeURIComponent(loadReporter)}`;
      const { output } = spawnSync(
        process.execPath,
        [preload, join(root, 'cli/main.js'), command, '--help'],
        {
          encoding: 'utf8',
          stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
        },
      );
      const [bytes] = JSON.parse(output[3]!) as [number];
      expect(bytes).to.be.above(5_000_000);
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
