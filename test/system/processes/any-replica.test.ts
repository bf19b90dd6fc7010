import { expect } from 'chai';
import type { AnyEngineName } from '../../../src/replica/engine/engine.js';
import { partOf } from '../../correctness/scenarios/report.js';
import { freePorts } from '../../support/free-ports.js';
import { getOf, writeOf } from '../../support/pipeline-stream.js';
import { callOptions, RawClient } from '../../support/raw-client.js';
import { runClient } from '../../support/run-client.js';
import { killCommands } from './command.js';
import { devCluster, type DevCluster } from './dev-cluster.js';
import { noDeadPings } from './primary-backup.js';

const callCount = 100;

/** Fields of `synod status --json`. */
interface Status {
  readonly replicas: readonly {
    readonly id: number;
    readonly leader?: { readonly id: number | null } | null;
    readonly view?: { readonly role: string } | null;
  }[];
}

/** The replica that leads, or replica 1 if the engine has no leader. */
async function leaderOf({ addresses }: DevCluster): Promise<number> {
  const { stdout } = await runClient(['status', '--json', '--endpoints', addresses.join()]);
  const { replicas } = JSON.parse(stdout) as Status;
  const primary = replicas.find(({ view }) => view?.role === 'primary');
  return primary?.id ?? replicas[0]?.leader?.id ?? 1;
}

/** Puts and gets 100 keys, with unary calls and with one Pipeline stream. Returns how many answers were right. */
async function callAll(client: RawClient, prefix: string): Promise<number> {
  const unary = Array.from({ length: callCount }, async (_, index) => {
    const key = `${prefix} ${index}`;
    await client.put({ key, value: key, session: undefined }, callOptions);
    return (await client.get({ key }, callOptions)).value === key;
  });
  const right = (await Promise.all(unary)).filter(Boolean).length;
  const stream = client.pipeline();
  const keys = Array.from({ length: callCount }, (_, index) => `${prefix} pipelined ${index}`);
  stream.send(keys.map((key, index) => writeOf(index, 0, 'put', key, key)));
  await stream.byTag(callCount);
  stream.send(keys.map((key, index) => getOf(callCount + index, key)));
  const results = await stream.byTag(2 * callCount);
  await stream.finish();
  const read = keys.filter((key, index) => {
    const result = results.get(callCount + index);
    return result?.$case === 'get' && result.value.value === key;
  });
  return right + read.length;
}

/** Appends `callCount` times without a session or a retry, and returns the value. */
async function append(client: RawClient, key: string): Promise<string> {
  for (let call = 0; call < callCount; call += 1) {
    await client.append({ key, value: `${call};`, session: undefined }, callOptions);
  }
  return (await client.get({ key }, callOptions)).value;
}

describe('A gRPC client without retries at a single replica', () => {
  afterEach(killCommands);

  for (const engine of partOf<AnyEngineName>('any replica', ['paxos', 'omnipaxos', 'primary-backup'])) {
    it(`is served by each replica, also while the leader is killed: ${engine}`, async () => {
      // `dev` uses the port before the first one for the view service.
      const [, ...ports] = await freePorts(4);
      const cluster = await devCluster(ports, undefined, [
        '--engine',
        engine,
        ...(engine === 'primary-backup' ? noDeadPings : []),
      ]);
      const clients = cluster.addresses.map((address) => new RawClient(address));
      try {
        const right = await Promise.all(clients.map((client, index) => callAll(client, `${index}`)));
        expect(right).to.deep.equal(clients.map(() => 2 * callCount));
        const leader = await leaderOf(cluster);
        const others = clients.filter((_, index) => index !== leader - 1);
        const appended = Promise.all(others.map((client, index) => append(client, `appended ${index}`)));
        process.kill(cluster.replicas.find(({ id }) => id === leader)!.pid, 'SIGKILL');
        const expected = Array.from({ length: callCount }, (_, call) => `${call};`).join('');
        expect(await appended).to.deep.equal(others.map(() => expected));
      } finally {
        for (const client of clients) client.close();
      }
    });
  }
});
