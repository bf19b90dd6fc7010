import { crc32 } from 'node:zlib';
import { expect } from 'chai';
import type { EngineName } from '../../src/replica/engine/engine.js';
import type { TransferChunk } from '../../src/replica/snapshots/transfer.js';
import { NoSpaceError } from '../../src/storage/disk.js';
import { variantsOfRun } from '../support/exhaustive.js';
import { seed } from '../support/run-settings.js';
import { largeCluster } from './large-cluster.js';

/** Replica 3 returns, and gets no backlog in place of the state. Each chunk of rows takes 100 ms. */
async function duringCopy(engine: EngineName, alter = (body: TransferChunk) => body) {
  const cluster = await largeCluster(engine, { stateMemoryBytes: 16_000 });
  cluster.crash(3);
  await cluster.write(50);
  const installedBefore = cluster.count('snapshot-installed');
  let sender = 0;
  for (const id of [1, 2]) {
    const { snapshotProvider, stateFile } = cluster.replica(id);
    const handlePull = snapshotProvider.handlePull.bind(snapshotProvider);
    snapshotProvider.handlePull = async function* ({ header, body: request }, signal) {
      const nextSlot = cluster.count('snapshot-installed') > installedBefore ? request.nextSlot : undefined;
      for await (const reply of handlePull({ header, body: { ...request, nextSlot } }, signal)) {
        const isRows = reply.body.fileBytes !== undefined;
        if (isRows && reply.body.chunk.number > 0) sender = id;
        if (isRows) await stateFile!.options.clock.sleep(100);
        yield isRows ? { ...reply, body: alter(reply.body) } : reply;
      }
    };
  }
  const copiesBefore = cluster.count('state-file-copied');
  cluster.boot(3);
  await cluster.until(() => sender > 0);
  return Object.assign(cluster, {
    sender,
    async expectCopies(count: number) {
      await cluster.expectCaughtUp();
      await cluster.pass(1000);
      expect(cluster.count('state-file-copied') - copiesBefore).to.equal(count);
      expect(
        cluster
          .machine(3)
          .disk.fileNames()
          .filter((name) => name.startsWith('state-')),
      ).to.have.lengthOf(1);
      for (let key = 0; key < 10; key += 1)
        expect(cluster.replica(3).versions.get(`large ${key}`)?.value).to.equal('x'.repeat(4000));
      expect(cluster.count('servers that stopped themselves')).to.equal(0);
    },
  });
}

for (const engine of variantsOfRun(['omnipaxos', 'paxos'] as const)) {
  describe(`A copy of a state file in a simulated cluster of ${engine} (seed ${seed})`, () => {
    it('is needed once under constant writes, and survives a power cut', async () => {
      const cluster = await duringCopy(engine);
      await cluster.write(80);
      await cluster.expectCopies(1);
      cluster.crash(3);
      cluster.boot(3);
      await cluster.expectCopies(1);
      expect(cluster.snapshots()).to.equal(1);
    });

    it('begins again after its receiver is killed', async () => {
      const cluster = await duringCopy(engine);
      cluster.crash(3);
      cluster.boot(3);
      await cluster.expectCopies(1);
    });

    it('gives way to a snapshot if its sender is killed', async () => {
      const cluster = await duringCopy(engine);
      cluster.crash(cluster.sender);
      cluster.boot(cluster.sender);
      await cluster.pass(3000);
      await cluster.expectCopies(0);
    });

    it('delays no commit while its receiver is cut off', async () => {
      const cluster = await duringCopy(engine);
      cluster.isolate(3);
      await cluster.write(60, 2000);
      expect(cluster.replica(cluster.sender).versions.backend.unstored!.bytes).to.be.below(16_000);
      cluster.heal();
      await cluster.expectCopies(0);
    });

    it('is removed if the disk of its receiver fills', async () => {
      const cluster = await duringCopy(engine);
      const { disk } = cluster.machine(3);
      const { capacityBytes } = disk;
      disk.capacityBytes = 0;
      await cluster.until(() => cluster.count('snapshot-transfer-failed') > 0);
      disk.capacityBytes = capacityBytes;
      await cluster.expectCopies(0);
    });

    it('gives way to a snapshot if the disk of its sender fills', async () => {
      const cluster = await duringCopy(engine);
      const { disk } = cluster.machine(cluster.sender);
      const { capacityBytes } = disk;
      disk.capacityBytes = 0;
      const committed = cluster.replica(cluster.sender).stateFile!.commit();
      expect(await cluster.run(committed.catch((error: unknown) => error))).to.be.instanceOf(NoSpaceError);
      await cluster.until(() => cluster.count('snapshot-transfer-failed') > 0);
      disk.capacityBytes = capacityBytes;
      await cluster.expectCopies(0);
    });

    for (const when of ['before', 'after'])
      it(`is not installed if a bit flips ${when} the checksum is computed`, async () => {
        const cluster = await duringCopy(engine, (body) => {
          const content = Buffer.from(body.chunk.content);
          const offset = content.indexOf('x'.repeat(100));
          if (offset >= 0 && body.chunk.number > 0) content[offset + 50]! ^= 1;
          const crc = when === 'before' ? crc32(content) : body.chunk.crc;
          return { ...body, chunk: { ...body.chunk, content, crc } };
        });
        await cluster.expectCopies(0);
      });
  });
}
