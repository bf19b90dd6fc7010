import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { peerPortOffset } from '../../../src/server/addresses.js';
import { killCommands, runCommand } from '../../system/processes/command.js';
import { devCluster, replicasIn, type DevCluster } from '../../system/processes/dev-cluster.js';
import { noDeadPings } from '../../system/processes/primary-backup.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import { inTurn } from '../../support/in-turn.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { untilAtWork } from './until-written.js';

const programs = 'build/interop';
const descriptors = 'build/descriptors.binpb';

/** Runs a client, which prints a failed call. */
const run = (program: string, ...commandLine: readonly string[]): Promise<void> =>
  runWith({}, program, ...commandLine);

async function runWith(
  environment: Readonly<Record<string, string>>,
  program: string,
  ...commandLine: readonly string[]
): Promise<void> {
  const client = spawn(program, commandLine, { env: { ...process.env, ...environment } });
  const [stdout, stderr] = await Promise.all([
    text(client.stdout),
    text(client.stderr),
    once(client, 'close'),
  ]);
  expect({ output: stdout + stderr, exitCode: client.exitCode }).to.deep.equal({ output: '', exitCode: 0 });
}

type Scenario = 'calls' | 'appends';
interface CallOptions {
  readonly endpoints: readonly string[];
  readonly key: string;
  readonly pauseMs?: number;
}

const go = (
  policy: 'pick_first' | 'round_robin',
  scenario: Scenario,
  options: CallOptions,
): Promise<void> => {
  const { endpoints, key, pauseMs = 0 } = options;
  return run(`${programs}/client`, descriptors, endpoints.join(), policy, scenario, key, String(pauseMs));
};
const python = ({ endpoints, key, pauseMs = 0 }: CallOptions): Promise<void> =>
  run(
    `${programs}/venv/bin/python`,
    'test/external/interop/python/client.py',
    ...[descriptors, endpoints.join(), key, String(pauseMs)],
  );

async function grpcurl(endpoint: string, method: string, request: object): Promise<unknown> {
  const call = [
    '-plaintext',
    '-max-time',
    String(hangLimitMs / 1000),
    '-d',
    JSON.stringify(request),
    endpoint,
  ];
  const client = spawn(`${programs}/grpcurl`, [...call, `synod.kv.v1.KVService/${method}`]);
  const output = await Promise.all([text(client.stdout), text(client.stderr)]);
  return output[1] === '' ? JSON.parse(output[0]) : output[1];
}

/** The endpoints, beginning with the one at `index`: pick_first connects to it. */
const from = <Endpoint>(endpoints: readonly Endpoint[], index: number): readonly Endpoint[] => [
  ...endpoints.slice(index),
  ...endpoints.slice(0, index),
];

interface Status {
  readonly id: number;
  readonly leader: { readonly id: number } | null;
  readonly view: { readonly primary: string } | null;
}

/** The index of the leader or primary; 0 for an engine without one. */
async function leaderOf({ addresses }: DevCluster): Promise<number> {
  const { stdout } = await runCommand(['status', '--json', '--endpoints', addresses.join()]);
  const [{ leader, view }] = (JSON.parse(stdout) as { replicas: [Status] }).replicas;
  return view === null ? (leader?.id ?? 1) - 1 : addresses.indexOf(view.primary);
}

/** The grpcurl commands of docs/internals/paxos.md, which inspect the engine `paxos`. */
const inspections = [
  ...readFileSync('docs/internals/paxos.md', 'utf8').matchAll(/^ {4}grpcurl (.*PaxosPeerService)$/gm),
].map(([, commandLine]) => commandLine!.split(' '));

describe('grpcurl', () => {
  it('lists and describes PaxosPeerService, as in docs/internals/paxos.md', async () => {
    const [port] = await freePorts(1);
    await devCluster([port!], undefined, ['--engine', 'paxos', '--log-level', 'silent']);
    const printed = inspections.map(async (commandLine) => {
      const here = commandLine.map((word) => word.replace(':7201', `:${port! + peerPortOffset}`));
      return text(spawn(`${programs}/grpcurl`, here).stdout);
    });
    const [list, description] = await Promise.all(printed);
    await killCommands();
    expect(list).to.match(/^synod\.paxos\.v1\.PaxosPeerService\.Accept$/m);
    expect(description).to.match(/rpc Prepare \( \.synod\.paxos\.v1\.PrepareRequest \) returns/);
  });
});

describe('a cluster with TLS', () => {
  it('serves Go and grpcurl, and openssl accepts its certificates', async () => {
    const directory = await temporaryDirectory();
    try {
      const data = join(directory.path, 'data');
      const { addresses } = await devCluster(await freePorts(3), data, ['--tls', '--log-level', 'silent']);
      const file = (name: string) => join(data, 'tls', name);
      const [ca, cert, key] = [file('ca.crt'), file('client.crt'), file('client.key')];
      const environment = { SYNOD_CA: ca, SYNOD_CERT: cert, SYNOD_KEY: key };
      const call = [descriptors, addresses.join(), 'round_robin', 'calls', 'go', '0'];
      await runWith(environment, `${programs}/client`, ...call);

      const flags = ['-cacert', ca, '-cert', cert, '-key', key, '-d', '{"key": "go-7"}'];
      const get = spawn(`${programs}/grpcurl`, [...flags, addresses[0]!, 'synod.kv.v1.KVService/Get']);
      expect(JSON.parse(await text(get.stdout))).to.deep.equal({ value: '7', found: true });

      const certificates = ['peer', 'server', 'client'].map((name) => file(`${name}.crt`));
      const verified = await text(
        spawn('openssl', ['verify', '-x509_strict', '-CAfile', ca, ...certificates]).stdout,
      );
      expect(verified).to.equal(certificates.map((path) => `${path}: OK\n`).join(''));
    } finally {
      await killCommands();
      await directory.remove();
    }
  });
});

for (const engine of inTurn(['paxos', 'primary-backup', 'omnipaxos'])) {
  describe(`clients in other languages, on ${engine}`, () => {
    let directory: TemporaryDirectory;
    let cluster: DevCluster;

    before(async () => {
      directory = await temporaryDirectory();
      // The port below the first one is for the view service.
      const [, ...ports] = await freePorts(4);
      const dataDirectory = engine === 'primary-backup' ? undefined : `${directory.path}/data`;
      cluster = await devCluster(ports, dataDirectory, [
        '--engine',
        engine,
        '--log-level',
        'silent',
        ...(engine === 'primary-backup' ? noDeadPings : []),
      ]);
    });
    after(async () => {
      await killCommands();
      await directory.remove();
    });

    for (const index of variantsOfRun([0, 1, 2])) {
      it(`serves Go and Python with pick_first at replica ${index + 1}`, async () => {
        const endpoints = from(cluster.addresses, index);
        await Promise.all([
          go('pick_first', 'calls', { endpoints, key: `go-${index}` }),
          python({ endpoints, key: `python-${index}` }),
        ]);
      });
    }

    it('serves Go with round_robin', () =>
      go('round_robin', 'calls', { endpoints: cluster.addresses, key: 'round-robin' }));

    it('serves grpcurl at each replica', async () => {
      for (const [call, endpoint] of cluster.addresses.entries()) {
        const [key, value] = [`grpcurl-${call}`, String(call)];
        expect(await grpcurl(endpoint, 'Put', { key, value })).to.deep.equal({});
        expect(await grpcurl(endpoint, 'Get', { key })).to.deep.equal({ value, found: true });
      }
    });

    it('runs a repeated append with a session once', async () => {
      for (const policy of ['pick_first', 'round_robin'] as const) {
        await go(policy, 'appends', { endpoints: cluster.addresses, key: `append-${policy}` });
      }
    });

    it('serves all clients while a replica is killed', async () => {
      const leader = await leaderOf(cluster);
      const atLeader = from(cluster.addresses, leader);
      const elsewhere = from(cluster.addresses, (leader + 1) % 3);
      const pauseMs = 20;
      const clients = Promise.all([
        go('pick_first', 'calls', { endpoints: atLeader, key: 'killed-1', pauseMs }),
        go('pick_first', 'calls', { endpoints: elsewhere, key: 'killed-2', pauseMs }),
        go('round_robin', 'calls', { endpoints: cluster.addresses, key: 'killed-3', pauseMs }),
        python({ endpoints: atLeader, key: 'killed-4', pauseMs }),
      ]);
      const firstKeys = [1, 2, 3, 4].map((client) => `killed-${client}-0`);
      await untilAtWork(clients, cluster.addresses, firstKeys);
      const victim = replicasIn(cluster.dev.stdout).findLast(({ id }) => id === leader + 1);
      process.kill(victim!.pid, 'SIGKILL');
      await clients;
    });
  });
}
