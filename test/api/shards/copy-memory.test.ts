import { expect } from 'chai';
import { RangeResponse } from '../../../gen/etcdserverpb/rpc.js';
import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import { CopyMemory, NoRoom } from '../../../src/api/call/copy-memory.js';
import { HeldResponses } from '../../../src/api/shards/held-responses.js';
import { RangeCollector } from '../../../src/api/shards/range-collector.js';
import { relay } from '../../../src/api/shards/relay.js';
import { notSent } from '../../../src/api/shards/group-stream.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { ampleMemory, MemoryPlan } from '../../../src/runtime/memory-plan.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import { TimeSlices } from '../../../src/runtime/time-slices.js';
import { TooManyKeys } from '../../../src/state/reads/request-memory.js';
import { FakeClock } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';

const mebibyte = 2 ** 20;

/** A `RangeResponse` with three keys. */
function responseOf(valueBytes: number, chunkBytes = mebibyte) {
  const fields = {
    value: Buffer.alloc(valueBytes),
    createRevision: 1n,
    modRevision: 1n,
    version: 1n,
    lease: 0n,
  };
  const kvs = ['a', 'b', 'c'].map((key) => ({ ...fields, key: Buffer.from(key) }));
  const bytes = Buffer.from(
    RangeResponse.encode({ header: undefined, kvs, more: true, count: 300n }).finish(),
  );
  return {
    length: bytes.length,
    isHeld: true,
    isClosed: false,
    position: 0,
    read() {
      return Promise.resolve(bytes.subarray(this.position, (this.position += chunkBytes)));
    },
    close() {
      this.isClosed = true;
    },
  };
}

describe('the memory for the responses of other groups', () => {
  let clock: FakeClock;
  let memory: CopyMemory;
  const newShare = (client = {}, signal = new Cancellation()) => memory.forList(client, signal);
  const newCollector = (limitBytes = memory.listLimitBytes) =>
    new RangeCollector(newShare(), limitBytes, new TimeSlices(clock));

  beforeEach(() => {
    clock = new FakeClock();
    memory = new CopyMemory(new MemoryPlan(32 * mebibyte), clock);
  });

  it('goes to the connections in turn, and not to calls that are cancelled or come later', async () => {
    const holder = newShare();
    holder.tryGrow(2 * mebibyte);
    const signal = new Cancellation();
    const cancelled = rejection(newShare({}, signal).waitFor(8 * mebibyte), CallError);
    const busy = { name: 'busy' };
    const order: string[] = [];
    const waits = [busy, busy, { name: 'other' }].map(async (client) => {
      const share = newShare(client);
      await share.waitFor(8 * mebibyte);
      order.push(client.name);
      share.end();
    });
    expect(newShare().tryGrow(2 * mebibyte)).to.equal(false);
    expect(newShare().tryGrow(mebibyte), 'a short list').to.equal(true);
    signal.abort();
    holder.end();
    await Promise.all([cancelled, ...waits]);
    expect(order).to.deep.equal(['busy', 'other', 'busy']);
  });

  it('is taken from a client that has not read for 30 s', async () => {
    const stalled = newShare();
    stalled.tryGrow(8 * mebibyte);
    const parts = stalled.sending([Buffer.alloc(1)]);
    const startMs = clock.now();
    const waiting = newShare().waitFor(2 * mebibyte);
    await clock.runUntil(() => stalled.ended.aborted, 32_000);
    await waiting;
    expect(clock.now() - startMs).to.be.at.least(30_000);
    expect(() => [...parts]).to.throw(ReadExpired);
  });

  it('is needed before a range is fetched, which leaves nothing at its owner while it waits', async () => {
    newShare().tryGrow(7 * mebibyte);
    const response = responseOf(mebibyte);
    await rejection(newCollector().collect(response), NoRoom);
    expect(response).to.include({ position: 0, isClosed: true });
  });

  it('holds a range in chunks of any size, up to its limit', async () => {
    for (let chunkBytes = 1; chunkBytes < 40; chunkBytes += 1) {
      const { versions, count, more } = await newCollector().collect(responseOf(200, chunkBytes));
      expect([versions.map(({ key }) => key).join(), count, more]).to.deep.equal(['a,b,c', 300, true]);
    }
    await rejection(newCollector(1000).collect(responseOf(200)), TooManyKeys);
  });

  it('never lets a write whose response is lost appear as not executed', async () => {
    const response = { ...responseOf(10_000), read: () => Promise.reject(notSent('it stops')) };
    expect(await rejection(relay(response, newShare(), false), CallError)).to.include({
      reason: 'OUTCOME_UNKNOWN',
    });
  });

  it('is limited at the owner, where reads displace no write', () => {
    const held = new HeldResponses(ampleMemory);
    const response = Buffer.alloc(mebibyte);
    const admitted = (hold: Hold) =>
      Array.from({ length: 140 }, () => new Cancellation()).filter((call) =>
        held.admit(call, hold, response),
      );
    const writes = admitted(Hold.WRITE);
    expect(admitted(Hold.READ)).to.have.lengthOf(16);
    expect(writes.findIndex(({ aborted }) => !aborted)).to.equal(140 - 128);
  });
});
