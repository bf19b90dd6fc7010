import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { version } from '../../../src/bootstrap/defaults.js';
import { freePorts } from '../../support/free-ports.js';
import { habits } from './habits.js';
import { row, type Machine } from './machine.js';
import { debian13, pathOf, upstreamNode } from './programs.js';
import { outputOf, serve, serveLine, serveWithTls, stateFilesIn } from './session.js';

/** Returns the command that runs an arm64 program with the libraries of Debian 13. The kernel needs no binfmt handler for it. */
function emulatorOf(machine: Machine): string {
  const root = machine.add(debian13('arm64', ['libstdc++6', 'libatomic1']));
  return `${pathOf('qemu-aarch64-static')} -L ${root}`;
}

/** Builds the archive without any other tool, and returns the folder into which it is unpacked. */
async function unpackedArchive(machine: Machine, cpu: string, architecture: string): Promise<string> {
  const { stderr } = await machine.run(`make release NODE_DIR=${machine.add(upstreamNode('26.15.1', cpu))}`);
  expect(stderr).to.include('The archive has no etcdctl');
  const name = `synod-${version}-linux-${architecture}`;
  await machine.run(`tar --extract --file build/release/${name}.tar.gz --directory ..`, {
    PATH: '/usr/bin:/bin',
  });
  return join(machine.home, name);
}

/** About 2 MB, in values on both sides of a page of the state file. */
const linesOf = (prefix: string): string[] =>
  Array.from({ length: 150 }, (_, index) =>
    JSON.stringify({
      key: `${prefix}/${1000 + index}`,
      value: randomBytes(index % 10 === 0 ? 60_000 : 500).toString('hex'),
    }),
  );

/** Each server in turn opens the directory, has all keys of the earlier ones, adds its own, and is killed. */
async function handOn(machine: Machine, directory: string, client: string, servers: readonly string[]) {
  const ports = await freePorts(2);
  const flags = `--endpoints localhost:${ports[0]} --timeout 2m`;
  const expected: string[] = [];
  for (const [index, synod] of servers.entries()) {
    const server = await serve(machine, `${serveLine(synod, directory, ports)} --log-limit-bytes 1MiB`);
    const lines = linesOf(`keys/${index}`);
    writeFileSync(join(machine.checkout, 'keys.jsonl'), `${lines.join('\n')}\n`);
    await outputOf(machine, `${client} import keys.jsonl ${flags}`);
    expected.push(...lines);
    const exported = await outputOf(machine, `${client} export keys/ ${flags}`);
    expect(exported === `${expected.join('\n')}\n`, `server ${index} has all keys`).to.equal(true);
    await server.until('it has a state file', () => stateFilesIn(machine, directory).length > 0);
    await server.stop();
    expect(server.stderr).not.to.match(/"level":"error"/);
  }
}

export function armRows(): void {
  row('arm64', async (machine) => {
    const node = `${emulatorOf(machine)} ${machine.add(upstreamNode('26.15.1', 'arm64'))}/bin/node`;
    expect((await machine.run(`${node} --print process.arch`)).stdout).to.equal('arm64\n');
    await machine.run('make build');
    await machine.run('npm ci --ignore-scripts --omit=dev --cpu=arm64');
    await serveWithTls(machine, node, `${node} build/src/cli/main.js`);
  });

  row('arm64-archive', async (machine) => {
    habits['no-tools'](machine);
    habits['npm-settings'](machine);
    const x64 = `${await unpackedArchive(machine, 'x64', 'amd64')}/synod`;
    const tree = await unpackedArchive(machine, 'arm64', 'arm64');
    // The launcher would need a binfmt handler.
    const arm64 = `${emulatorOf(machine)} ${tree}/lib/node/bin/node ${tree}/lib/synod/build/src/cli/main.js`;
    await handOn(machine, 'data-arm64', x64, [arm64, x64]);
    await handOn(machine, 'data-x64', x64, [x64, arm64]);
  });
}
