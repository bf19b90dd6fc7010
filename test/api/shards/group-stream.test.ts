import { expect } from 'chai';
import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import { GroupStream } from '../../../src/api/shards/group-stream.js';
import { ampleMemory } from '../../../src/runtime/memory-plan.js';
import { Bandwidth } from '../../../src/sim/network/bandwidth.js';
import { FakeClock } from '../../support/fake-clock.js';

describe('a stream to another group', () => {
  it('lets a renewal and a quiet client pass the backlog of another client on a slow link', async () => {
    const clock = new FakeClock();
    const link = new Bandwidth(8e6);
    const ignore = () => undefined;
    const stream = new GroupStream({
      limitBytes: ampleMemory.bytesFor('groupCalls'),
      address: 'owner',
      header: { root: 'one', sender: 'one', receiver: 'two' },
      clock,
      open: ({ onMessage }) => ({
        send(frame) {
          const results = frame.calls.map(({ tag }) => ({
            tag,
            response: Buffer.alloc(0),
            error: undefined,
          }));
          clock.timer(link.transmit(frame, clock.now()), () => onMessage({ results, leader: '' }));
        },
        get pendingBytes() {
          return 8000 * link.transmit('', clock.now());
        },
        end: ignore,
      }),
      onLeader: ignore,
      onFailure: ignore,
      onClosed: ignore,
    });
    const request = Buffer.alloc(50_000);
    let floodResponses = 0;
    for (let count = 0; count < 1000; count += 1)
      void stream.call({ path: 'put', request, user: '', client: 1 }).then(() => (floodResponses += 1));
    await clock.runUntil(() => floodResponses > 0, 1000);
    const startMs = clock.now();
    const waitsMs: number[] = [];
    for (const call of [
      { path: '', request: Buffer.alloc(10) },
      { path: 'put', request, user: '', client: 2 },
    ])
      void stream.call(call).then(() => waitsMs.push(clock.now() - startMs));
    await clock.runUntil(() => floodResponses === 1000 && waitsMs.length === 2, 7000);
    expect(Math.max(...waitsMs)).to.be.below(500);
  });

  it('gives up each late call by itself, and lets a range wait for a stalled client', async () => {
    const clock = new FakeClock();
    const ignore = () => undefined;
    const stream = new GroupStream({
      limitBytes: ampleMemory.bytesFor('groupCalls'),
      address: 'owner',
      header: { root: 'one', sender: 'one', receiver: 'two' },
      clock,
      open: ({ onMessage }) => ({
        send: () => void clock.timer(1, () => onMessage({ results: [], leader: '' })),
        pendingBytes: 0,
        end: ignore,
      }),
      onLeader: ignore,
      onFailure: ignore,
      onClosed: ignore,
    });
    const startMs = clock.now();
    const failedMs: number[] = [];
    for (const hold of [Hold.READ, undefined])
      stream
        .call({ path: '', request: Buffer.alloc(0), hold })
        .catch(() => failedMs.push(clock.now() - startMs));
    await clock.runUntil(() => failedMs.length === 2, 70_000);
    expect(failedMs).to.deep.equal([10_000, 60_000]);
  });
});
