import { expect } from 'chai';
import { constants } from 'node:buffer';
import { loadNewestState } from '../../../src/replica/directory/recovery.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { StorageFailure } from '../../../src/storage/errors.js';
import { SnapshotFiles } from '../../../src/storage/snapshots/files.js';
import { StateFiles } from '../../../src/storage/state-files.js';
import { putting, transaction } from '../../state/driven-state.js';
import { instantClock, PairedStates } from '../state-file/paired-states.js';

/** Each function saves a state, and returns the options that load it. */
const sources = {
  'a snapshot': async (pair: PairedStates) => {
    const snapshot = pair.state.snapshot();
    const writer = await (await SnapshotFiles.open(pair.disk)).begin(snapshot.through);
    for (const chunk of snapshot.chunks()) await writer.write(chunk);
    await writer.commit();
    return {};
  },
  'a snapshot that moves to a state file': async (pair: PairedStates): Promise<object> => ({
    ...(await sources['a snapshot'](pair)),
    largeSnapshots: { limitBytes: 0, clock: instantClock },
  }),
  'a state file': (pair: PairedStates) => pair.keeper.commit().then(() => ({})),
};

describe('a start at which an operation of the disk fails', () => {
  for (const [name, save] of Object.entries(sources)) {
    it(`reports the failure, and does not take ${name} for damaged`, async () => {
      for (let failing = 0; ; failing += 1) {
        const disk = new SimulatedDisk(seededRandom(failing));
        const pair = new PairedStates(disk);
        for (let number = 0; number < 20; number += 1)
          pair.run(transaction(putting(`key ${number}`, 'value')));
        const options = await save(pair);
        const stateFiles = new StateFiles(disk, await disk.list());
        const directory = { stateFiles, snapshots: await SnapshotFiles.open(disk) };
        let operations = 0;
        disk.beforeOperation = () => {
          if (operations++ === failing) throw new Error('input/output error');
        };
        const state = pair.newState();
        const outcome = await loadNewestState({ ...options, directory, state, logger: silentLogger }).then(
          ({ loadedThrough }) => loadedThrough,
          (error: unknown) => error,
        );
        if (operations > failing) expect(outcome, `operation ${failing}`).to.be.instanceOf(StorageFailure);
        else {
          expect([outcome, failing > 1]).to.deep.equal([pair.state.applied, true]);
          return;
        }
      }
    });
  }
});

describe('a start without enough memory', () => {
  /** No machine has so many addresses. */
  const hugeBytes = 2 ** 52;
  const allocations = {
    'V8 allocates': () => Buffer.from(new ArrayBuffer(hugeBytes)),
    'Node.js allocates': () =>
      hugeBytes > constants.MAX_LENGTH
        ? Buffer.from(new ArrayBuffer(hugeBytes))
        : Buffer.allocUnsafe(hugeBytes),
  };

  for (const [name, allocate] of Object.entries(allocations))
    it(`does not take a snapshot for damaged if ${name} in vain`, async () => {
      const disk = new SimulatedDisk(seededRandom(1));
      const pair = new PairedStates(disk);
      pair.run(transaction(putting('key', 'value')));
      await sources['a snapshot'](pair);
      const snapshots = await SnapshotFiles.open(disk);
      snapshots.read = async function* () {
        yield await Promise.resolve().then(allocate);
      };
      const directory = { stateFiles: new StateFiles(disk, await disk.list()), snapshots };
      const outcome = await loadNewestState({
        directory,
        state: pair.newState(),
        logger: silentLogger,
      }).catch((error: unknown) => error);
      expect(outcome).to.be.instanceOf(RangeError);
    });
});
