import { expect } from 'chai';
import { BackupTurns } from '../../src/api/admin/backup-turns.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { FakeClock, turns } from '../support/fake-clock.js';

describe('concurrent backups', () => {
  it('run four at a time, and one that is not read fails instead of ending early', async () => {
    const clock = new FakeClock();
    const backups = new BackupTurns(clock);
    const running = new Set<number>();
    async function* backupOf(id: number) {
      running.add(id);
      try {
        for (;;) yield await Promise.resolve(id);
      } finally {
        running.delete(id);
      }
    }
    const streams = [0, 1, 2, 3, 4].map((id) =>
      backups.run(backupOf(id), { connection: {}, signal: new Cancellation() }),
    );
    for (const stream of streams) void stream.next();
    await turns();
    clock.advance(20_000);
    for (const stream of streams.slice(1, 4)) await stream.next();
    expect([...running]).to.deep.equal([0, 1, 2, 3]);
    clock.advance(20_000);
    await turns();
    expect([...running]).to.deep.equal([1, 2, 3, 4]);
    expect(await streams[0]!.next().catch(String)).to.include('not read for 30 s');
  });
});
