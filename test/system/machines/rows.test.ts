import { expect } from 'chai';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { armRows } from './arm64.js';
import { habits } from './habits.js';
import { expectKnownRows, row, type Machine } from './machine.js';
import { upstreamNode } from './programs.js';
import { makeTest, serveWithTls, shortForm, startLimitMs } from './session.js';

const nodeOf = (machine: Machine, version: string): string =>
  join(machine.add(upstreamNode(version)), 'bin/node');

async function useNode(machine: Machine, version: string): Promise<void> {
  machine.link('node', nodeOf(machine, version));
  expect((await machine.run('node --version')).stdout).to.equal(`v${version}\n`);
}

const newest = '26.15.1';

describe('a fresh copy', () => {
  before(expectKnownRows);

  describe('serves on another Node.js:', () => {
    for (const version of ['26.0.0', newest])
      row(`node-${version}`, async (machine) => {
        await useNode(machine, version);
        await shortForm(machine);
      });
  });

  describe('names the required version, and has a client that works, on an older Node.js:', () => {
    const reason = (version: string): string => `Synod needs Node.js 26 or later, and this is ${version}`;

    for (const version of ['20.19.0', '22.24.0', '24.24.0'])
      row(`node-${version}`, async (machine) => {
        await useNode(machine, version);
        for (const line of ['make test', 'make run', './synod version']) {
          const { exit, stdout, stderr } = await machine.start(line).exited;
          expect([exit, stdout]).to.deep.equal([2, '']);
          expect(stderr.replace(/^make: .*\n/m, '')).to.equal(`${reason(version)}.\n`);
          expect(existsSync(join(machine.checkout, 'node_modules'))).to.equal(false);
        }
        const older = nodeOf(machine, version);
        await useNode(machine, newest);
        await machine.run('make build');
        for (const command of ['synod', 'viewd', 'pbd', 'pbc']) {
          const { exit, stderr } = await machine.start(`${older} build/bin/${command} --help`).exited;
          expect([exit, stderr]).to.deep.equal([64, `synod: ${reason(version)}\n`]);
        }
        const library = await machine.run(`${older} --input-type=module --eval "import 'synod/server'"`);
        expect(library.stderr).to.include(`Warning: ${reason(version)}\n`);
        await serveWithTls(machine, older);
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
    row('test-26', async (machine) => {
      await useNode(machine, '26.0.0');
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
