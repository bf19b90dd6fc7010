/** What a new user does. */

import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../support/free-ports.js';
import type { TestProcess } from '../../support/process.js';
import { until } from '../../support/until.js';
import type { Machine } from './machine.js';

/** Long enough for the first installation and build, and for a start under emulation. */
export const startLimitMs = 15 * 60_000;

/** A stack trace, or a warning of Node.js or V8. */
const noise = /^\s+at .*:\d+\)?$|^\(node:\d+\)|unrecognized flag|illegal value for flag/m;

async function started(child: TestProcess, ready: RegExp): Promise<TestProcess> {
  await until(`the output has ${ready}`, startLimitMs, () => {
    expect(child.exit, `${child.output.slice(-5000)}\nexit code`).to.equal(undefined);
    return ready.test(child.output) || undefined;
  });
  return child;
}

/** Kills a job, and the replicas that it has named, which have process groups of their own. */
async function killAll(child: TestProcess): Promise<void> {
  child.killGroup('SIGKILL');
  for (const [, pid] of child.stdout.matchAll(/\bpid (\d+)/g)) {
    try {
      process.kill(Number(pid), 'SIGKILL');
    } catch {
      // The replica has already noticed the end of its parent.
    }
  }
  await child.exited;
  expect(child.output, child.output.slice(0, 2500)).not.to.match(noise);
}

/** Returns the output of a command, which must succeed without a warning. */
export async function outputOf(machine: Machine, line: string): Promise<string> {
  const { stdout, stderr } = await machine.run(line);
  expect(stderr, `${line}\n${stderr}`).not.to.match(noise);
  return stdout;
}

async function makeRunSurvivesKill(machine: Machine): Promise<void> {
  const ports = await freePorts(3);
  const endpoints = ports.map((port) => `127.0.0.1:${port}`);
  const client = `--endpoints ${endpoints.join()} --timeout 2m`;
  const makeRun = () => started(machine.start(`make run ARGS='--port ${ports[0]}'`), /^ready/m);
  const first = await makeRun();
  await outputOf(machine, `./synod put greeting hello ${client}`);
  expect(first.stdout.match(/\bpid \d+/g)).to.have.length.of.at.least(3);
  await killAll(first);
  const second = await makeRun();
  expect(await outputOf(machine, `./synod get greeting ${client}`)).to.equal('hello\n');
  for (const name of machine.loopbackNames)
    expect(
      await outputOf(machine, `./synod get greeting --endpoints ${name}:${ports[0]} --timeout 1m`),
    ).to.equal('hello\n');
  await killAll(second);
}

const clerkProgram = `
import { Clerk } from 'synod/client';
const clerk = new Clerk({ endpoints: [process.env.ENDPOINT], timeoutMs: 120_000, tls: { ca: 'tls/ca.crt' } });
for (let index = 0; index < 40; index += 1) await clerk.put('long/' + index, String(index % 10).repeat(500_000));
const lock = await clerk.lock('lock');
const mirror = await clerk.mirror('greeting');
const changes = mirror.changes();
await clerk.append('greeting', ', world');
console.log((await changes.next()).value.entry.value);
console.log(await clerk.get('greeting'));
await lock[Symbol.asyncDispose]();
await clerk.close();
`;

/** One replica whose keys are in a state file, so that it needs all native addons. */
export const serveLine = (
  synod: string,
  dataDirectory: string,
  [port, peerPort]: readonly number[],
): string =>
  `exec ${synod} serve --id 1 --peers 1=localhost:${peerPort} --listen localhost:${port} --data-dir ${dataDirectory} ` +
  '--state-memory-bytes 1MiB';

export const serve = (machine: Machine, line: string): Promise<TestProcess> =>
  started(machine.start(line), /"event":"serving"/);

export const stateFilesIn = (machine: Machine, dataDirectory: string): string[] =>
  readdirSync(join(machine.checkout, dataDirectory)).filter((name) => /^state-\d+$/.test(name));

/** `certs`, a server with TLS, the Clerk, a restart after `kill -9`, and a backup with its restore. */
export async function serveWithTls(machine: Machine, node = 'node', synod = './synod'): Promise<void> {
  const ports = await freePorts(2);
  const endpoint = `localhost:${ports[0]}`;
  const client = `--endpoints ${endpoint} --ca tls/ca.crt --timeout 2m`;
  const line = `${serveLine(synod, 'data-tls', ports)} --tls-cert tls/server.crt --tls-key tls/server.key`;
  await outputOf(machine, `${synod} certs tls`);
  const first = await serve(machine, line);
  await outputOf(machine, `${synod} put greeting hello ${client}`);
  const clerk = await machine.run(`${node} --input-type=module --eval "$PROGRAM"`, {
    PROGRAM: clerkProgram,
    ENDPOINT: endpoint,
  });
  expect(clerk.stdout).to.equal('hello, world\n'.repeat(2));
  expect(clerk.stderr).to.equal('');
  await first.until('it has a state file', () => stateFilesIn(machine, 'data-tls').length > 0);
  const rival = await machine.start(serveLine(synod, 'data-tls', await freePorts(2))).exited;
  expect(rival.stderr).to.include('is in use by another process');
  await killAll(first);
  const second = await serve(machine, line);
  expect(await outputOf(machine, `${synod} get greeting ${client}`)).to.equal('hello, world\n');
  await outputOf(machine, `${synod} snapshot save backup.synod ${client}`);
  await killAll(second);
  await outputOf(
    machine,
    `${synod} snapshot restore backup.synod --data-dir data-restored --id 1 --peers 1=localhost:${ports[1]}`,
  );
  const restored = await serve(machine, line.replace('data-tls', 'data-restored'));
  expect(await outputOf(machine, `${synod} get long/39 ${client}`)).to.equal(`${'9'.repeat(500_000)}\n`);
  await killAll(restored);
}

export async function shortForm(machine: Machine): Promise<void> {
  await makeRunSurvivesKill(machine);
  await serveWithTls(machine);
}

export async function makeTest(machine: Machine): Promise<void> {
  const { stdout } = await machine.run('make test');
  const totals = stdout.trimEnd().split('\n').at(-1);
  expect(totals).to.match(/: [1-9]\d{3,} passed, 0 failed$/);
  console.log(`    ${totals}`);
}
