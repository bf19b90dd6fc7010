import { expect } from 'chai';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { armRows } from './arm64.js';
import { habits } from './habits.js';
import { expectKnownRows, row, type Machine } from './machine.js';
import { debian13, upstreamNode } from './programs.js';
import { makeTest, shortForm, startLimitMs } from './session.js';

async function useNode(machine: Machine, version: string): Promise<void> {
  machine.link('node', join(machine.add(upstreamNode(version)), 'bin/node'));
  expect((await machine.run('node --version')).stdout).to.equal(`v${version}\n`);
}

const newestOfLines = ['20.20.2', '22.24.0', '24.24.0', '26.15.1'];
const oldestOfLines = ['20.19.0', '22.12.0', '24.0.0', '26.0.0'];
/** The builds above have libuv 1.46, 1.49.1 and 1.50 to 1.52. These add 1.49.2 and 1.48, and the lines without long-term support. */
const inBetween = ['22.16.0', '23.0.0', '25.9.0'];

describe('a fresh copy', () => {
  before(expectKnownRows);

  describe('serves on another Node.js:', () => {
    for (const version of [...oldestOfLines, ...inBetween, ...newestOfLines].sort())
      row(`node-${version}`, async (machine) => {
        await useNode(machine, version);
        await shortForm(machine);
      });

    row('debian-13', async (machine) => {
      const root = machine.add(
        debian13('amd64', ['nodejs', 'npm', 'make', 'dash', 'bash', 'coreutils', 'findutils', 'sed']),
      );
      await machine.enter(['--mount'], `mount --bind '${root}/usr' /usr`);
      machine.variables['PATH'] = '/usr/bin';
      expect((await machine.run('node --print process.versions.uv')).stdout).to.match(/^1\.50\./);
      await shortForm(machine);
    });
  });

  describe('names the supported versions first:', () => {
    async function expectRefusal(machine: Machine, line: string, version: string): Promise<void> {
      const { exit, stdout, stderr } = await machine.start(line).exited;
      expect(exit).to.equal(2);
      expect(stdout).to.equal('');
      expect(stderr.replace(/^make: .*\n/m, '')).to.equal(
        `Synod needs Node.js 22.12 or later, or 20.19 or a later 20.x, and this is ${version}.\n`,
      );
      expect(existsSync(join(machine.checkout, 'node_modules'))).to.equal(false);
    }

    row('node-18.20.8', async (machine) => {
      await useNode(machine, '18.20.8');
      for (const line of ['make test', 'make run', './synod version'])
        await expectRefusal(machine, line, '18.20.8');
    });

    row('node-22.11.0', async (machine) => {
      await useNode(machine, '22.11.0');
      await expectRefusal(machine, 'make test', '22.11.0');
      await shortForm(machine);
      // npm has left out the tools that do not support the old version.
      await useNode(machine, '22.12.0');
      await machine.run('make test TEST=tidy');
    });
  });

  describe('serves with a habit of its user:', () => {
    for (const [name, adopt] of Object.entries(habits))
      row(name, async (machine) => {
        await adopt(machine);
        await shortForm(machine);
      });
  });

  describe('serves after a first run that went wrong:', () => {
    row('no-registry', async (machine) => {
      const offline = { npm_config_cache: join(machine.home, 'cache'), npm_config_offline: 'true' };
      const { exit, stderr } = await machine.start('make run', offline).exited;
      expect(exit, stderr).to.equal(2);
      await shortForm(machine);
    });

    row('partial-install', async (machine) => {
      await machine.run('npm ci --ignore-scripts --omit=dev');
      await machine.run('make build');
      await machine.run('rm -r build node_modules/@esbuild node_modules/@lmdb');
      await shortForm(machine);
    });

    row('interrupted', async (machine) => {
      const moments = [
        ['SIGINT', 'node_modules/mocha'],
        ['SIGKILL', 'node_modules/.bin'],
        ['SIGINT', 'build/src/cli'],
        ['SIGKILL', 'build/src/cli/main.bundle.cjs'],
      ] as const;
      for (const [signal, path] of moments) {
        const first = machine.start('make build');
        await until(`${path} exists`, startLimitMs, () => {
          expect(first.exit, first.output).to.equal(undefined);
          return existsSync(join(machine.checkout, path)) || undefined;
        });
        first.killGroup(signal);
        expect((await first.exited).exit).not.to.equal(0);
      }
      await shortForm(machine);
    });

    row('damaged-install', async (machine) => {
      // This npm behaves like the real one on a disk that is full for a moment.
      const damage =
        ': > node_modules/esbuild/lib/main.js; echo "npm warn tar TAR_ENTRY_ERROR ENOSPC: no space left" >&2';
      writeFileSync(join(machine.home, 'npm'), `#!/bin/sh\n${machine.bin}/npm "$@" || exit\n${damage}\n`, {
        mode: 0o755,
      });
      const { exit, stderr } = await machine.start('PATH=$HOME:$PATH make build').exited;
      expect(exit).to.equal(2);
      expect(stderr).to.include('synod: npm could not unpack a package (ENOSPC');
      await shortForm(machine);
    });

    row('two-terminals', async (machine) => {
      await Promise.all([machine.run('make test TEST=state/sessions/sessions'), shortForm(machine)]);
    });
  });

  describe('serves at a terminal:', () => {
    row('terminal', async (machine) => {
      const [port] = await freePorts(3);
      const makeRun = `make run ARGS='--port ${port} --log-level silent'`;
      await machine.run('make build');
      const terminal = machine.start("exec script --quiet --command 'bash --norc -i' /dev/null");
      terminal.write(`${makeRun}; echo code=$?\n`);
      await terminal.printed('stdout', /^ready/m);
      terminal.write('\x03');
      await terminal.printed('stdout', /code=0/);
      terminal.write(`${makeRun} &\n`);
      await terminal.printed('stdout', /code=0[^]*^ready/m);
      terminal.write('kill %1; wait; exit\n');
      await terminal.exited;
      await until('the cluster has stopped', hangLimitMs, () =>
        fetch(`http://127.0.0.1:${port}/livez`).then(
          () => undefined,
          () => true,
        ),
      );
    });
  });

  describe('serves under emulation:', armRows);

  describe('passes make test:', () => {
    for (const version of newestOfLines)
      row(`test-${version.split('.')[0]}`, async (machine) => {
        await useNode(machine, version);
        await makeTest(machine);
      });

    row('test-habits', async (machine) => {
      const names = [
        'no-git',
        'odd-path',
        'few-descriptors',
        'variables',
        'npm-settings',
        'no-tools',
      ] as const;
      for (const name of names) await habits[name](machine);
      await makeTest(machine);
    });
  });
});
