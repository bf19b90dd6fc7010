import { expect } from 'chai';
import { EtcdDatabase } from '../../src/etcd-data/database.js';
import { etcdFile } from '../../src/etcd-data/export.js';
import { loadDatabase } from '../../src/etcd-data/load.js';
import type { Clock } from '../../src/runtime/clock.js';
import { seededRandom, type Random } from '../../src/runtime/random.js';
import type { KeyValueStateMachine } from '../../src/state/machine.js';
import { withPrefix } from '../../src/state/mvcc/key-range.js';
import type { Version } from '../../src/state/mvcc/version.js';
import { DrivenState, emptyState, putting, transaction } from '../state/driven-state.js';
import { rejection } from '../support/rejection.js';
import { isExhaustive, seed } from '../support/run-settings.js';

const clock = { now: () => 0, sleep: () => Promise.resolve() } as unknown as Clock;

function randomState(random: Random, steps: number, valueLimit: number): KeyValueStateMachine {
  const driven = new DrivenState();
  const key = () => `\xff\0${random.below(1 + (steps >> 2))}`;
  const lease = () => String(random.below(3) - 1 || '9223372036854775807');
  const putOf = (name: string) =>
    putting(name, 'v'.repeat(random.below(valueLimit)), random.below(5) === 0 ? lease() : undefined);
  driven.change('add-user', { user: 'z\xc3\xa9', passwordHash: 'hash' });
  for (let step = 0; step < steps; step += 1) {
    const choice = random.below(20);
    if (choice < 12) driven.run(transaction(...[...new Set([key(), key()])].map(putOf)));
    else if (choice < 15) driven.run(transaction({ kind: 'delete', range: withPrefix(key()) }));
    else if (choice < 18) driven.run({ kind: 'grant-lease', id: lease(), ttlSeconds: 1 + step });
    else if (choice < 19) driven.run({ kind: 'revoke-lease', id: lease() });
    else if (step < 100)
      driven.run({
        kind: 'compact',
        revision: Math.max(0, driven.state.versions.revision - random.below(3)),
      });
  }
  return driven.state;
}

async function fileOf(state: KeyValueStateMachine): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const { bytes } of etcdFile(state.snapshot().view, clock)) parts.push(bytes);
  return Buffer.concat(parts);
}

async function load(file: Buffer): Promise<KeyValueStateMachine> {
  const state = emptyState();
  const read = (offset: number, length: number) => Promise.resolve(file.subarray(offset, offset + length));
  await loadDatabase(state, await EtcdDatabase.open({ bytes: file.length, read }));
  return state;
}

/** What clients can see of a state, after it has passed through a snapshot. */
function visible(state: KeyValueStateMachine) {
  const driven = Object.assign(new DrivenState(), { state });
  driven.reload();
  const store = driven.state.versions;
  const show = (one?: Version) =>
    one && [one.key, one.value, one.createRevision, one.modRevision, one.version, one.lease].join();
  const { revision, compactRevision, keyCount, liveBytes, leases } = store;
  return {
    ...{ revision, compactRevision, keyCount, liveBytes, auth: state.administration.auth },
    keys: [compactRevision, revision].map((at) =>
      Array.from(store.range(withPrefix(''), { revision: at }), show),
    ),
    events: Array.from(store.changes(compactRevision), ({ change, before }) => [show(change), show(before)]),
    leases: Array.from(leases.view().entries(), ({ id, ttlSeconds }) => [
      id,
      ttlSeconds,
      [...leases.keys(id)].sort(),
    ]),
  };
}

describe("a state in etcd's format", () => {
  it('keeps keys, history, leases and users, also after a bump', async () => {
    const random = seededRandom(seed);
    for (let run = 0; run < (isExhaustive ? 200 : 100); run += 1) {
      const state = randomState(random, run % 100, 300);
      if (run % 10 === 9) state.beginCluster(2 ** 40);
      expect(visible(await load(await fileOf(state))), `run ${run}`).to.deep.equal(visible(state));
    }
  });

  it('spans three levels of pages, and values longer than a page', async () => {
    const state = randomState(seededRandom(seed), 2000, 9000);
    const file = await fileOf(state);
    expect(file.length).to.be.above(5e6);
    expect(visible(await load(file))).to.deep.equal(visible(state));
  });

  it('is rejected if it is cut or changed, and without its hash is rejected or yields a valid state', async () => {
    const random = seededRandom(seed);
    const file = await fileOf(randomState(random, 150, 40));
    const used = [...file.keys()].filter((offset) => file[offset] !== 0 || offset % 4096 < 100);
    let rejected = 0;
    const runs = isExhaustive ? 1200 : 600;
    for (let run = 0; run < runs; run += 1) {
      const damaged = Buffer.from(file);
      damaged[used[random.below(used.length)]!]! ^= 1 + random.below(255);
      await rejection(load(damaged), RangeError);
      await rejection(
        load(file.subarray(0, random.below(file.length - 32) & (run % 2 ? ~4095 : ~0))),
        RangeError,
      );
      const state = await load(damaged.subarray(0, -32)).catch(
        (error: unknown) => void expect(error).to.be.instanceOf(Error),
      );
      if (state === undefined) rejected += 1;
      else visible(state);
    }
    expect(rejected).to.be.within(runs / 5, runs - 1);
  });
});
