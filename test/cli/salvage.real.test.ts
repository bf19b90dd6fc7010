import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { encodeBatch } from '../../src/replicated-log/wire.js';
import { logRecord, type LogRecord } from '../../src/storage/wal/record.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import {
  decided,
  emptyDisk,
  expectedIdentity,
  openOn,
  stateThrough,
  vote,
} from '../support/data-directories.js';
import { runCommandLine } from './fake-terminal.js';

const noOp = encodeBatch({ origin: replicaId(1), incarnation: incarnation('a'), number: 1, commands: [] });

describe('synod member salvage', () => {
  let root: TemporaryDirectory;
  beforeEach(async () => (root = await temporaryDirectory()));
  afterEach(() => root.remove());

  /** Returns the flag for a new directory with these records. */
  async function survivor(
    engine: string,
    id: number,
    records: LogRecord[],
    newClusterId = 'one',
  ): Promise<string[]> {
    const disk = emptyDisk();
    const { log } = await openOn(disk, {
      expected: expectedIdentity(3, { engine, replica: replicaId(id) }),
      newClusterId,
    });
    await log.append(records);
    await log.close();
    const path = join(root.path, `data-${id}`);
    await mkdir(path);
    for (const name of await disk.list()) await writeFile(join(path, name), disk.fileContent(name));
    return ['--data-dir', path];
  }
  const salvage = (...flags: string[]) =>
    runCommandLine(['member', 'salvage', join(root.path, 'file'), ...flags]);

  for (const engine of ['paxos', 'omnipaxos']) {
    it(`takes the decisions of all directories of ${engine}, and then the vote of the highest ballot`, async () => {
      const first = engine === 'paxos' ? decided(0) : [vote(0), logRecord('decided-through', { slot: 0 })];
      const earlier = [vote(0), { ...vote(1), payload: noOp }].map((record) => ({ ...record, replica: 1 }));
      const flags = [await survivor(engine, 1, earlier), await survivor(engine, 3, [...first, vote(1)])];
      for (const order of [flags, flags.toReversed()]) {
        const { stdout } = await salvage(...order.flat(), '--json', '--force');
        expect(JSON.parse(stdout)).to.deep.include({
          ...{ missing: [2], decidedThrough: 0, through: 1, lostSlots: 0 },
          digest: Buffer.from(stateThrough(1).digest()).toString('hex'),
        });
      }
    });
  }

  it('ends at a gap, and saves only if the loss is accepted', async () => {
    const done = logRecord('done', { replica: 2, slot: 8, payload: Buffer.from('elsewhere') });
    const flags = await survivor('paxos', 1, [...decided(0), vote(1), ...decided(3), done]);
    const { exitCode, stdout, stderr } = await salvage(...flags, '--accept-loss', '5');
    expect(stdout).to.match(/taken from votes: slots 1 to 1, .*\n +lost: +at least slots 2 to 7\n$/);
    expect(stderr).to.match(/nothing was saved\. .* --accept-loss 6\n$/);
    expect([exitCode, existsSync(join(root.path, 'file'))]).to.deep.equal([3, false]);
    expect((await salvage(...flags, '--accept-loss', '6')).exitCode).to.equal(0);
  });

  it('refuses directories of two clusters', async () => {
    const flags = [await survivor('paxos', 1, decided(0)), await survivor('paxos', 2, decided(0), 'two')];
    const { exitCode, stderr } = await salvage(...flags.flat());
    expect(stderr).to.include('the directories belong to clusters one and two');
    expect(exitCode).to.equal(78);
  });
});
