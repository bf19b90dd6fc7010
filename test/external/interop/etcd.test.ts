import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { killCommands, runCommand } from '../../system/processes/command.js';
import { devCluster, replicasIn, type DevCluster } from '../../system/processes/dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitText } from '../../support/run-client.js';
import { untilAtWork } from './until-written.js';

const programs = 'build/interop';

const currentEtcdctl = `${programs}/etcd/etcdctl`;
/** Debian's, of etcd 3.4, and a current one. */
const versions = ['etcdctl', currentEtcdctl];

const etcdctlTimeouts = { ETCDCTL_DIAL_TIMEOUT: hangLimitText, ETCDCTL_COMMAND_TIMEOUT: hangLimitText };

interface Ended {
  readonly output: string;
  readonly exitCode: number | null;
}

describe('clients of etcd', () => {
  let directory: TemporaryDirectory;
  let cluster: DevCluster;

  before(async () => {
    directory = await temporaryDirectory();
    cluster = await devCluster(await freePorts(3), `${directory.path}/data`, [
      '--log-level',
      'silent',
      '--election-timeout',
      '500ms',
    ]);
  });
  after(async () => {
    await killCommands();
    await directory.remove();
  });

  /** Runs a program with the cluster's endpoints in the environment, and all of its output in one text. */
  const run = async (
    [program = '', ...commandLine]: readonly string[],
    { input = '', endpoints = cluster.addresses } = {},
  ): Promise<Ended> => {
    const env = { ...process.env, ETCDCTL_ENDPOINTS: endpoints.join(), ...etcdctlTimeouts };
    const child = spawn(program, commandLine, { env });
    // A program that reads no input can exit before it is written.
    child.stdin.on('error', () => undefined).end(input);
    const [stdout, stderr] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    return { output: stdout + stderr, exitCode: child.exitCode };
  };
  const runClient = async (...commandLine: readonly string[]): Promise<void> => {
    expect(await run(commandLine)).to.deep.equal({ output: '', exitCode: 0 });
  };

  for (const [index, program] of versions.entries()) {
    describe(`such as etcdctl ${index === 0 ? '3.4' : '3.7'}`, () => {
      const prefix = `ctl-${index}`;
      const prints = async (commandLine: string, expected: string | RegExp, input = ''): Promise<void> => {
        const { output, exitCode } = await run([program, ...commandLine.split(' ')], { input });
        if (typeof expected === 'string') expect(output, commandLine).to.equal(expected);
        else expect(output, commandLine).to.match(expected);
        expect(exitCode, commandLine).to.equal(0);
      };
      const fails = async (commandLine: string, expected: RegExp): Promise<void> => {
        const { output, exitCode } = await run([program, ...commandLine.split(' ')]);
        expect(output, commandLine).to.match(expected);
        expect(exitCode, commandLine).to.equal(1);
      };

      it('read and write keys', async () => {
        await prints(`put ${prefix}/a 1`, 'OK\n');
        await prints(`put ${prefix}/a 2 --prev-kv`, `OK\n${prefix}/a\n1\n`);
        await prints(`get ${prefix}/a`, `${prefix}/a\n2\n`);
        const transaction = `value("${prefix}/a") = "2"\n\nput ${prefix}/b yes\nget ${prefix}/a\n\nput ${prefix}/b no\n\n`;
        await prints('txn', `SUCCESS\n\nOK\n\n${prefix}/a\n2\n`, transaction);
        await prints(`get --prefix ${prefix}/ --print-value-only`, '2\nyes\n');
        await prints(`del ${prefix}/b --prev-kv`, `1\n${prefix}/b\nyes\n`);
        const { output } = await run([program, 'get', `${prefix}/a`, '--write-out', 'json']);
        const { header } = JSON.parse(output) as { header: { revision: number } };
        await prints(`compaction ${header.revision}`, `compacted revision ${header.revision}\n`);
        await fails(`get ${prefix}/a --rev 1`, /required revision has been compacted/);
      });

      it('use leases, locks and elections', async () => {
        const { output } = await run([program, 'lease', 'grant', '600']);
        const [, id = ''] = /^lease (\w+) granted with TTL\(600s\)/.exec(output) ?? [];
        await prints(`put ${prefix}/leased x --lease ${id}`, 'OK\n');
        await prints(
          `lease timetolive ${id} --keys`,
          new RegExp(`attached keys\\(\\[${prefix}/leased\\]\\)`),
        );
        await prints(`lease keep-alive --once ${id}`, /keepalived with TTL\(600\)/);
        await prints('lease list', new RegExp(id));
        await prints(`lease revoke ${id}`, /revoked/);
        await prints(`get ${prefix}/leased`, '');
        await prints(`lock ${prefix}-lock echo held`, 'held\n');

        const leader = spawn(program, [
          'elect',
          `${prefix}-election`,
          'me',
          '--endpoints',
          cluster.addresses[0]!,
        ]);
        const [elected] = (await once(leader.stdout, 'data')) as [Buffer];
        leader.kill('SIGINT');
        await once(leader, 'close');
        expect(elected.toString()).to.match(new RegExp(`^${prefix}-election/\\w+\\n`));
      });

      it('watch keys', async () => {
        const watch = spawn(program, [
          'watch',
          '--prefix',
          `${prefix}/w`,
          '--endpoints',
          cluster.addresses[1]!,
        ]);
        const expected = new RegExp(`PUT\\n${prefix}/w\\n\\d+\\nDELETE\\n${prefix}/w\\n\\n`);
        const errors = text(watch.stderr);
        let printed = '';
        watch.stdout.on('data', (chunk: Buffer) => {
          printed += chunk.toString();
        });
        try {
          // The command does not print when the watch has begun, which can be between a put and its deletion.
          for (let value = 0; value < 2000 && !expected.test(printed); value += 1) {
            await prints(`put ${prefix}/w ${value}`, 'OK\n');
            await prints(`del ${prefix}/w`, '1\n');
            await sleep(50);
          }
        } finally {
          watch.kill();
        }
        expect(printed, await errors).to.match(expected);
      });

      it('inspect the cluster', async () => {
        const all = cluster.addresses;
        await prints('member list', new RegExp(`, started, replica-2, http://.*, http://${all[1]}, false\n`));
        await prints('endpoint health', /(.* is healthy: successfully committed proposal.*\n){3}/);
        await prints('endpoint status', /(.*, 3\.7\.0, .*\n){3}/);
        const put = await run([program, 'put', `${prefix}/h`, 'v', '--write-out', 'json']);
        const { header } = JSON.parse(put.output) as { header: { revision: number } };
        // Reads at each endpoint, which then has applied the Put.
        await prints('endpoint health', /healthy/);
        const { output } = await run([program, 'endpoint', 'hashkv', '--rev', String(header.revision)]);
        expect(
          new Set(
            output
              .trim()
              .split('\n')
              .map((line) => line.split(', ')[1]),
          ).size,
        ).to.equal(1);
        await prints('alarm list', '');
        await prints('alarm disarm', '');
        await prints('defrag', /(Finished defragmenting .*\n){3}/);
        const file = join(directory.path, `${prefix}.db`);
        const saved = await run([program, 'snapshot', 'save', file], { endpoints: [all[0]!] });
        expect(saved.exitCode, saved.output).to.equal(0);
        const restored = await runCommand([
          ...['snapshot', 'restore', file, '--data-dir', `${directory.path}/${prefix}`, '--replicas', '1'],
        ]);
        expect(restored.exit, restored.stderr).to.equal(0);
      });

      it('add, update and remove a member', async () => {
        // One replica answers all, so each command sees the one before.
        const member = async (line: string) =>
          (await run([program, 'member', ...line.split(' ')], { endpoints: [cluster.addresses[0]!] })).output;
        const added = await member('add x --learner --peer-urls=http://127.0.0.1:1');
        const [, id] = /^Member +(\w+) added/.exec(added) ?? expect.fail(added);
        expect(await member(`update ${id} --peer-urls=http://127.0.0.1:2`)).to.include('updated');
        expect(await member('list')).to.include(`${id}, unstarted, , http://127.0.0.1:2, , true`);
        expect(await member(`promote ${id}`)).to.include('in sync with leader');
        expect(await member(`remove ${id}`)).to.include('removed');
      });

      it('receive a clear text for a request that is refused', async () => {
        await fails('user get absent', /user name not found/);
        await fails('role get absent', /role name not found/);
        await fails('auth enable', /root user does not exist/);
        await fails('move-leader 1', /bad leader transferee/);
      });
    });
  }

  itWhenExhaustive('such as etcdctl check how much memory many keys take', async () => {
    // A replica of its own: the deletion of all keys can cause an election, which would end the calls of the next test.
    const { dev, addresses } = await devCluster(await freePorts(1));
    const { output, exitCode } = await run([currentEtcdctl, 'check', 'datascale'], { endpoints: addresses });
    dev.kill('SIGTERM');
    // A garbage collection can make the difference negative.
    expect(output, output.slice(0, 500)).to.match(/PASS: Approximate system memory used : -?\d/);
    expect(exitCode).to.equal(0);
  });

  it('such as etcd3 use keys, watches, leases, locks and elections', async () => {
    await runClient('node', `${programs}/node/client.js`, cluster.addresses.join(), 'node', '2');
  });

  it('go on while a replica is killed, and each of their writes runs once', async () => {
    const endpoints = cluster.addresses.join();
    const seconds = '8';
    const clients = Promise.all([
      runClient('build/clients/go/interop', endpoints, 'go', seconds),
      runClient(
        'java',
        '-cp',
        `build/clients/java:${programs}/java/lib/*`,
        'Client',
        endpoints,
        'java',
        seconds,
      ),
      runClient(
        'build/clients/python/venv/bin/python',
        ...['test/external/interop/python/etcd_client.py', endpoints, 'python', seconds],
      ),
    ]);
    const counters = ['go', 'java', 'python'].map((client) => `${client}-counter`);
    await untilAtWork(clients, cluster.addresses, counters);
    const victim = replicasIn(cluster.dev.stdout).findLast(({ id }) => id === 1);
    process.kill(victim!.pid, 'SIGKILL');
    await clients;
  });
});
