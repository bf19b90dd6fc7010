import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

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

describe('Lazy loading of commands', () => {
  it('parses the command line without code of servers and simulations', () => {
    const files = ['cli/process.js', 'cli/program.js'].flatMap(staticImportsOf);
    expect(files).to.include('cli/flags.js');
    expect(serverFiles(files)).to.deep.equal([]);
  });

  for (const command of [
    'keys/commands',
    'keys/lease',
    'keys/lock',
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
