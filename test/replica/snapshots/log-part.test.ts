import { crc32 } from 'node:zlib';
import { expect } from 'chai';
import { packPart, valuesOfPart } from '../../../src/replica/snapshots/log-part.js';
import { LogReceiver } from '../../../src/replica/snapshots/log-receiver.js';
import { encodeBatch } from '../../../src/replicated-log/wire.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { BacklogFiles } from '../../../src/storage/backlog-files.js';
import { emptyState } from '../../state/driven-state.js';
import { batchOf } from '../../support/log-on-peer.js';
import { rejection } from '../../support/rejection.js';

describe('a part of the log', () => {
  const values = ['one', '', 'three'].map((text) => Buffer.from(text));
  const part = packPart(5, values);

  it('has its values, unless a byte, its length or its slots are wrong', () => {
    expect(valuesOfPart(part)).to.deep.equal(values);
    const short = part.content.subarray(0, -1);
    const flipped = part.content.map((byte, at) => (at === 5 ? byte ^ 1 : byte));
    for (const change of [{ content: flipped }, { content: short, crc: crc32(short) }, { through: 8 }])
      expect(() => valuesOfPart({ ...part, ...change })).to.throw('is damaged');
  });

  it('is not applied after a gap, or with a command that cannot be applied', async () => {
    const receiver = new LogReceiver({
      state: emptyState(),
      log: {
        applied: 4,
        applyFetched: () => expect.fail('applied'),
        continueAfter: () => expect.fail('continued'),
      },
      cover: () => expect.fail('covered'),
      logger: silentLogger,
    });
    const valid = encodeBatch(batchOf(2, 1));
    const commands = [encodeCommand({ kind: 'raise-version', stateVersion: 999 })];
    const invalid = encodeBatch({ ...batchOf(2, 2), commands });
    expect((await rejection(receiver.take(packPart(6, [valid])), Error)).message).to.include('are missing');
    const error = await rejection(receiver.take(packPart(5, [valid, invalid])), Error);
    expect(error.message).to.include('does not apply state version 999');
    expect(receiver.isAhead).to.equal(false);
    await receiver.finish();
  });

  it('is found in any of several files, which are removed with their last part', async () => {
    const disk = new SimulatedDisk(seededRandom(1));
    const files = new BacklogFiles(disk, []);
    // Zeros cost the simulated disk no memory.
    const valueOf = (slot: number) => Buffer.alloc(8 * 2 ** 20).fill(slot, 0, 10);
    for (let slot = 0; slot < 20; slot += 2) await files.append(packPart(slot, [valueOf(slot), values[0]!]));
    expect(disk.fileNames()).to.have.lengthOf(2);
    await files.dropBelow(15);
    expect([disk.fileNames().length, files.firstSlot, await files.read(13)]).to.deep.equal([
      2,
      14,
      undefined,
    ]);
    for (const slot of [15, 18]) expect(valuesOfPart((await files.read(slot))!)[0]![0]).to.equal(slot & ~1);
    await files.dropBelow(16);
    expect([disk.fileNames(), files.bytesFrom(0) >> 20]).to.deep.equal([['backlog-2.tmp'], 16]);
  });
});
