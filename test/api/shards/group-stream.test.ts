import { expect } from 'chai';
import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import { GroupStream } from '../../../src/api/shards/group-stream.js';
import { FakeClock } from '../../support/fake-clock.js';

describe('a stream to another group', () => {
  it('gives up each late call by itself, and lets a range wait for a stalled client', async () => {
    const clock = new FakeClock();
    const ignore = () => undefined;
    const stream = new GroupStream({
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
