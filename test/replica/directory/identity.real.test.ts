import { expect } from 'chai';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  Clerk,
  ClerkError,
  startReplica,
  type RunningReplica,
  type StartReplicaOptions,
} from '../../../src/index.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { UnknownIncarnation } from '../../../src/replica/membership/admission.js';
import type { RefusalCause } from '../../../src/replicated-log/peer-registry.js';
import { silentLogger, type Logger } from '../../../src/runtime/logger.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const helloIntervalMs = 50;

/** Waits until `condition` holds. */
const eventually = (what: string, condition: () => boolean): Promise<true> =>
  until(what, hangLimitMs, () => condition() || undefined);

const refusals = (replica: RunningReplica, cause: RefusalCause): number =>
  replica.status().refusals.get(cause) ?? 0;

const refusalOf = (replica: RunningReplica, peer: number): string =>
  replica.status().peers.find(({ id }) => id === peer)?.refusal ?? '';

describe('replicas with different configurations', () => {
  let directory: string;
  let running: RunningReplica[];

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-identity-'));
    running = [];
  });
  afterEach(async () => {
    await Promise.all(running.map((replica) => replica.close()));
    await rm(directory, { recursive: true, force: true });
  });

  const address = (id: number): string => `unix:${join(directory, `${id}.sock`)}`;
  const members = (...ids: readonly number[]) => ids.map((id) => ({ id, address: address(id) }));
  const start = async (id: number, options: Partial<StartReplicaOptions> = {}): Promise<RunningReplica> => {
    const replica = await startReplica({ id, peers: members(1, 2, 3), helloIntervalMs, ...options });
    running.push(replica);
    return replica;
  };
  const write = async (replica: RunningReplica, timeoutMs: number): Promise<void> => {
    const clerk = new Clerk({ endpoints: [replica.address] });
    try {
      await clerk.put('k', 'v', { timeoutMs });
    } finally {
      await clerk.close();
    }
  };
  /** Both refuse each other, count the refusal, show its reason, and decide nothing. */
  const expectRefused = async (
    [first, second]: readonly [RunningReplica, RunningReplica],
    cause: RefusalCause,
    ...named: readonly string[]
  ): Promise<void> => {
    for (const [one, other] of [
      [first, second],
      [second, first],
    ] as const) {
      await eventually(`replica ${one.id} refuses`, () => refusals(one, cause) > 0);
      await eventually(`replica ${one.id} shows why`, () =>
        named.every((part) => refusalOf(one, other.id).includes(part)),
      );
      expect(one.status().peers.find(({ id }) => id === other.id)?.lastHeardMsAgo).to.equal(undefined);
      expect(one.serving).to.equal(false);
      const error = await rejection(write(one, 400), ClerkError);
      expect(error.kind).to.equal('timed-out');
      expect(one.status().log.applied).to.equal(undefined);
    }
  };

  it('refuse each other if the cluster ids differ', async () => {
    const pair = [await start(1, { clusterId: 'red' }), await start(2, { clusterId: 'blue' })] as const;
    await expectRefused(pair, 'wrong-cluster', 'red', 'blue');
  });

  it('refuse each other if the members differ, even with the same cluster id', async () => {
    const pair = [
      await start(1, { clusterId: 'red' }),
      await start(2, { clusterId: 'red', peers: members(1, 2, 4) }),
    ] as const;
    await expectRefused(pair, 'different-identity', 'members are', '1, 2, 3', '1, 2, 4');
  });

  it('refuse each other if the number of members differs', async () => {
    const pair = [
      await start(1, { clusterId: 'red' }),
      await start(2, { clusterId: 'red', peers: members(1, 2, 3, 4) }),
    ] as const;
    await expectRefused(pair, 'different-identity', 'members are', '1, 2, 3, 4');
  });

  it('refuse each other if the session parameters differ, even with the same cluster id', async () => {
    const sessionParameters = { ...defaultSessionParameters, sequenceWindow: 512 };
    const pair = [
      await start(1, { clusterId: 'red' }),
      await start(2, { clusterId: 'red', sessionParameters }),
    ] as const;
    await expectRefused(pair, 'different-identity', 'session parameters', 'window 512', 'window 1024');
  });

  it('refuse each other if the members differ and no cluster id is given', async () => {
    const pair = [await start(1), await start(2, { peers: members(1, 2, 4) })] as const;
    await expectRefused(pair, 'wrong-cluster');
  });

  it('name their peer addresses if these differ and no cluster id is given', async () => {
    const elsewhere = `unix:${join(directory, 'elsewhere')}`;
    const peers = [...members(1, 2), { id: 3, address: elsewhere }];
    const pair = [await start(1), await start(2, { peers })] as const;
    await expectRefused(pair, 'wrong-cluster', `3=${address(3)}`, `3=${elsewhere}`);
  });

  it('continue with their data at other addresses', async () => {
    const dataDirectory = (id: number) => join(directory, `data-${id}`);
    const before = await Promise.all([1, 2, 3].map((id) => start(id, { dataDirectory: dataDirectory(id) })));
    await write(before[0]!, hangLimitMs);
    await Promise.all(before.map((replica) => replica.close()));
    const peers = [1, 2, 3].map((id) => ({ id, address: `unix:${join(directory, `moved-${id}`)}` }));
    // Replica 3 still has the earlier addresses of the others. They connect to it.
    const lists = [peers, peers, [...members(1, 2), peers[2]!]];
    const after = await Promise.all(
      lists.map((list, index) => start(index + 1, { peers: list, dataDirectory: dataDirectory(index + 1) })),
    );
    await write(after[0]!, hangLimitMs);
    await eventually('replica 3 has the write', () => {
      return after[2]!.status().log.applied === after[0]!.status().log.applied;
    });
    for (const replica of after) expect(replica.status().refusals.size).to.equal(0);
  });

  it('refuse messages for another replica if two addresses are confused, and then find each other', async () => {
    const confused = [members(1)[0]!, { id: 2, address: address(3) }, { id: 3, address: address(2) }];
    const others = [await start(2, { clusterId: 'red' }), await start(3, { clusterId: 'red' })];
    const warnings: string[] = [];
    const logger: Logger = { ...silentLogger, warn: (...line) => void warnings.push(JSON.stringify(line)) };
    // A Hello that timed out would lead to the right address without a refusal.
    const one = await start(1, { clusterId: 'red', peers: confused, helloIntervalMs: 2000, logger });
    for (const other of others) {
      await eventually(`replica ${other.id} refuses`, () => refusals(other, 'wrong-receiver') > 0);
      await eventually('replica 1 logs why', () =>
        warnings.join().includes(`message for replica ${other.id} arrived at`),
      );
    }
    await write(one, hangLimitMs);
  });

  it('accept each other if only the order of the members differs', async () => {
    const all = [await start(1), await start(2, { peers: members(3, 2, 1) }), await start(3)] as const;
    await write(all[1], hangLimitMs);
    for (const replica of all) expect(replica.status().refusals.size).to.equal(0);
  });

  it('refuse a replica that returns with its id but without its state', async () => {
    const [one, two, three] = [await start(1), await start(2), await start(3)];
    await write(three, hangLimitMs);
    const { incarnation } = three.status();
    await three.close();
    const failures: unknown[] = [];
    const returned = await start(3, { onFailure: (error) => failures.push(error) });
    const { incarnation: after } = returned.status();
    expect(after).to.not.equal(incarnation);
    for (const replica of [one, two]) {
      await eventually(`replica ${replica.id} refuses`, () => refusals(replica, 'changed-incarnation') > 0);
      await eventually(`replica ${replica.id} shows why`, () => refusalOf(replica, 3).includes(after));
      expect(refusalOf(replica, 3)).to.include(incarnation);
    }
    await eventually('the refused one stops', () => failures.length > 0);
    expect(failures).to.have.length(1);
    const [failure] = failures;
    if (!(failure instanceof UnknownIncarnation))
      throw new Error(`it stopped for another reason: ${String(failure)}`);
    expect(failure.message).to.include(incarnation).and.include(after).and.include('synod member replace 3');
    // The other two continue. The refused replica can neither write nor learn.
    await write(one, hangLimitMs);
    await rejection(write(returned, 400), ClerkError);
    expect(returned.status().log.applied).to.equal(undefined);
    expect(returned.serving, 'no peer accepts its votes').to.equal(false);
    // Its votes do not count for the other replicas either.
    await two.close();
    const error = await rejection(write(one, 1000), ClerkError);
    expect(error.kind).to.equal('timed-out');
  });
});
