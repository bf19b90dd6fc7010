import { expect } from 'chai';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import type { CompactorStorage } from '../../../src/replica/directory/membership-store.js';
import { LogCompactor } from '../../../src/replica/snapshots/compactor.js';
import type { StateKeeper } from '../../../src/replica/state-file/keeper.js';
import type { LogStatus } from '../../../src/replicated-log/replicated-log.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { LogSyncs } from '../../../src/runtime/write-pace.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { NoSpaceError } from '../../../src/storage/disk.js';
import { SnapshotFiles } from '../../../src/storage/snapshots/files.js';
import { logRecord, type LogRecord } from '../../../src/storage/wal/record.js';
import { DrivenState, putting, transaction } from '../../state/driven-state.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { FakeWriteAheadLog } from './fake-write-ahead-log.js';

const limits = { slots: 10, bytes: 1000 };

/** A log compactor with a state and a log controlled by the test. */
class CompactorFixture {
  readonly clock = new FakeClock();
  readonly disk = new SimulatedDisk(seededRandom(1));
  readonly state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  readonly writeAheadLog = new FakeWriteAheadLog();
  readonly truncations: number[] = [];
  readonly failures: unknown[] = [];
  liveRecords: readonly LogRecord[] | undefined = [
    logRecord('pin', { replica: 2, payload: Uint8Array.of(1) }),
  ];
  floor = 0;
  held: number | undefined;
  heldBytes = 0;
  agreed: number | undefined = 1_000_000;
  peerProgress: (number | undefined)[] = [];
  transfers: number[] = [];
  snapshots: SnapshotFiles | undefined;

  async open(
    options: { readonly inMemory?: boolean; readonly recoveredBytes?: number; readonly keeper?: object } = {},
  ): Promise<LogCompactor> {
    this.snapshots = await SnapshotFiles.open(this.disk);
    const storage: CompactorStorage = {
      log: this.writeAheadLog as unknown as CompactorStorage['log'],
      snapshots: this.snapshots,
      recoveredBytes: options.recoveredBytes ?? 0,
      liveRecords: () => this.liveRecords,
    };
    const log = {
      applied: undefined,
      truncate: (through: number): Promise<void> => {
        this.truncations.push(through);
        this.floor = through + 1;
        return Promise.resolve();
      },
      status: () => this.#status(),
    };
    Object.defineProperty(log, 'applied', { get: () => this.state.applied });
    const compactor = new LogCompactor({
      state: this.state,
      keeper: options.keeper as StateKeeper | undefined,
      log,
      storage: options.inMemory === true ? undefined : storage,
      limits,
      clock: this.clock,
      logger: silentLogger,
      agreedThrough: () => this.agreed,
      livePeerProgress: () => this.peerProgress,
      activeTransferSlots: () => this.transfers,
      onFailure: (error) => this.failures.push(error),
    });
    compactor.start();
    return compactor;
  }

  /** Applies `count` slots of `bytes` each. */
  apply(count: number, bytes = 0): void {
    for (let applied = 0; applied < count; applied += 1) {
      const slot = (this.state.applied ?? -1) + 1;
      this.state.apply(slot, [encodeCommand({ kind: 'open-session', idOffset: 0 })]);
      this.writeAheadLog.bytesAppended += bytes;
    }
  }

  /** Runs the compactor once and waits until it is idle. */
  async run(ms = 110): Promise<void> {
    const endMs = this.clock.now() + ms;
    await this.clock.runUntil(() => this.clock.now() >= endMs || this.clock.waiting === 0, ms + 100_000);
    await turns();
  }

  get through(): (number | undefined)[] {
    return (this.snapshots?.list() ?? []).map(({ through }) => through);
  }

  #status(): LogStatus {
    const applied = this.state.applied;
    return {
      min: 0,
      max: applied,
      applied,
      floor: this.floor,
      held: this.held ?? (applied ?? -1) + 1 - this.floor,
      heldBytes: this.heldBytes,
      queuedCommands: 0,
      queuedBytes: 0,
      open: [],
    };
  }
}

describe('the log compactor', () => {
  let fixture: CompactorFixture;

  beforeEach(() => {
    fixture = new CompactorFixture();
  });

  it('does not pause applying while the log is full, because the next commit may wait for a truncation', async () => {
    const compactor = await fixture.open({ keeper: { isCongested: true } });
    expect(compactor.isCongested()).to.equal(true);
    fixture.writeAheadLog.hasSpace = false;
    expect(compactor.isCongested()).to.equal(false);
  });

  const needs: Record<string, (compactor: LogCompactor) => void> = {
    'the log has grown by a quarter of its limit': () => fixture.apply(1, limits.bytes / 4),
    'a slot must be covered': (compactor) => void compactor.cover(0),
  };
  for (const [when, need] of Object.entries(needs))
    it(`hurries a running commit once ${when}`, async () => {
      const commits: (() => boolean)[] = [];
      const keeper = {
        isInCharge: true,
        isWorthCommitting: true,
        options: { state: { versions: { backend: { table: {}, expireHolds: () => undefined } } }, files: {} },
        commit: (hasTime = () => true) => new Promise(() => commits.push(hasTime)),
      };
      const compactor = await fixture.open({ keeper });
      fixture.apply(1, limits.bytes);
      await fixture.run();
      expect(commits.map((hasTime) => hasTime())).to.deep.equal([true]);
      need(compactor);
      expect(commits.map((hasTime) => hasTime())).to.deep.equal([false]);
    });

  it('commits few changes every 4 s, so that they do not stay in memory', async () => {
    let commits = 0;
    const keeper = {
      isInCharge: true,
      isWorthCommitting: true,
      options: { state: { versions: { backend: { table: {}, expireHolds: () => undefined } } }, files: {} },
      commit: () => Promise.resolve(void (commits += 1)),
      exclusively: () => Promise.resolve(),
    };
    await fixture.open({ keeper });
    fixture.apply(1);
    await fixture.run(1500);
    expect(commits).to.equal(1);
    await fixture.run(4000);
    expect(commits).to.equal(2);
    keeper.isWorthCommitting = false;
    await fixture.run(20_000);
    expect(commits).to.equal(2);
  });

  describe('writes a snapshot', () => {
    for (const [how, appendedBytes, syncs] of [
      ['in steps, which leave the disk to the log', 0, 4],
      ['without further steps once the log grows fast', limits.bytes / 4, 2],
    ] as const)
      it(how, async () => {
        const { state, disk, writeAheadLog } = fixture;
        writeAheadLog.syncs = new LogSyncs(fixture.clock);
        const driven = new DrivenState();
        fixture.apply(1);
        for (let slot = 1; slot <= 24; slot += 1)
          state.apply(slot, [driven.issue(transaction(putting(`${slot}`, 'x'.repeat(2 ** 16))))]);
        disk.beforeOperation = ({ kind }) => {
          if (kind === 'datasync') writeAheadLog.bytesAppended += appendedBytes;
        };
        await fixture.open({ recoveredBytes: 2 * limits.bytes });
        await fixture.run();
        expect([fixture.through, disk.counts.datasync]).to.deep.equal([[24], syncs]);
      });

    it('when the log since the last one exceeds the byte limit', async () => {
      await fixture.open();
      fixture.apply(2, 500);
      await fixture.run();
      expect(fixture.through, 'at the limit').to.deep.equal([]);
      fixture.apply(1, 1);
      await fixture.run();
      expect(fixture.through).to.deep.equal([2]);
      fixture.apply(1, 1000);
      await fixture.run();
      expect(fixture.through).to.deep.equal([2]);
      fixture.apply(1, 1000);
      await fixture.run();
      expect(fixture.through, 'and the older one is deleted').to.deep.equal([4]);
    });

    for (const [occasion, cause] of Object.entries<() => unknown>({
      'the log is larger': () => fixture.apply(1, 2000),
      'a peer holds back the log': () => (fixture.heldBytes = limits.bytes + 1),
      'the disk is full': () => (fixture.writeAheadLog.hasSpace = false),
    })) {
      it(`of a history that holds all changes only when ${occasion}`, async () => {
        Object.defineProperty(fixture.state, 'historyBytes', { value: 5000 });
        await fixture.open();
        fixture.apply(2, 2000);
        await fixture.run();
        expect(fixture.through).to.deep.equal([]);
        cause();
        await fixture.run();
        expect(fixture.through).to.have.length(1);
      });
    }

    it('later if the log holds current values, but by no more than the byte limit', async () => {
      Object.defineProperty(fixture.state.versions, 'liveBytes', { value: 5000 });
      Object.defineProperty(fixture.state, 'historyBytes', { value: limits.bytes });
      await fixture.open();
      fixture.apply(2, limits.bytes);
      await fixture.run();
      expect(fixture.through).to.deep.equal([]);
      fixture.apply(1, 1);
      await fixture.run();
      expect(fixture.through).to.deep.equal([2]);
    });

    it('as soon after an idle time as under load', async () => {
      await fixture.open();
      await fixture.run(10_000);
      fixture.apply(3, 500);
      fixture.clock.advance(100);
      await turns();
      expect(await fixture.disk.list(), 'the snapshot has begun').to.have.length(1);
    });

    it('and counts the bytes that were in the log at the start', async () => {
      fixture.apply(1);
      await fixture.open({ recoveredBytes: limits.bytes + 1 });
      await fixture.run();
      expect(fixture.through).to.deep.equal([0]);
    });

    it('only when the log is larger than the last snapshot, if that exceeds the limit', async () => {
      await fixture.open();
      fixture.apply(200, 6);
      await fixture.run();
      expect(fixture.through).to.deep.equal([199]);
      const bytes = fixture.snapshots?.list()[0]?.bytes ?? 0;
      expect(bytes).to.be.above(limits.bytes);
      fixture.apply(1, bytes);
      await fixture.run();
      expect(fixture.through).to.deep.equal([199]);
      fixture.apply(1, 1);
      await fixture.run();
      expect(fixture.through).to.deep.equal([201]);
    });

    it('when too many small slots are held, once the log has a quarter of the last snapshot', async () => {
      await fixture.open();
      fixture.apply(limits.slots + 1, 1);
      fixture.held = limits.slots;
      await fixture.run();
      expect(fixture.through, 'the slots are already truncated').to.deep.equal([]);
      fixture.held = limits.slots + 1;
      await fixture.run();
      expect(fixture.through).to.deep.equal([limits.slots]);
    });

    it('neither of an empty state nor twice of the same slot', async () => {
      await fixture.open();
      fixture.writeAheadLog.bytesAppended = 5000;
      await fixture.run();
      expect(fixture.through).to.deep.equal([]);
      fixture.apply(1);
      await fixture.run();
      fixture.writeAheadLog.bytesAppended = 500_000;
      const writes = fixture.disk.counts.write;
      await fixture.run(1000);
      expect(fixture.disk.counts.write).to.equal(writes);
    });

    it('of the state at its start while the state changes', async () => {
      await fixture.open();
      fixture.apply(3, 500);
      fixture.disk.beforeOperation = ({ kind }) => {
        if (kind === 'write') fixture.apply(1);
      };
      await fixture.run();
      expect(fixture.state.applied).to.be.above(2);
      expect(fixture.through).to.deep.equal([2]);
      const again = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
      const builder = again.builder();
      for await (const chunk of fixture.snapshots!.read(2)) builder.take(chunk);
      expect(builder.finish().through).to.equal(2);
    });

    it('and releases the reserve of the log if the disk is full', async () => {
      await fixture.open();
      fixture.disk.capacityBytes = 100;
      fixture.writeAheadLog.whenReleased = () => (fixture.disk.capacityBytes = Infinity);
      fixture.apply(3, 500);
      await fixture.run();
      expect(fixture.writeAheadLog.released).to.equal(1);
      expect(fixture.through).to.deep.equal([2]);
      expect(fixture.failures).to.deep.equal([]);
    });

    it('five seconds later if the disk is still full, and leaves no partial file', async () => {
      await fixture.open();
      fixture.disk.capacityBytes = 100;
      fixture.apply(3, 500);
      await fixture.run();
      expect(fixture.through).to.deep.equal([]);
      expect(await fixture.disk.list()).to.deep.equal([]);
      fixture.disk.capacityBytes = Infinity;
      await fixture.run(4700);
      expect(fixture.through).to.deep.equal([]);
      await fixture.run(400);
      expect(fixture.through).to.deep.equal([2]);
      expect(fixture.failures).to.deep.equal([]);
    });

    it('or stops the replica if the disk fails', async () => {
      await fixture.open();
      fixture.apply(3, 500);
      fixture.disk.failNextSync(new Error('EIO'));
      await fixture.run();
      expect(fixture.failures).to.have.length(1);
    });
  });

  describe('truncates the log', () => {
    /** A log that exceeds its limit, with a snapshot of the first 50 slots. */
    const grown = async (inMemory = false): Promise<void> => {
      fixture.held = 0;
      await fixture.open({ inMemory });
      fixture.apply(50, 100);
      await fixture.run();
      expect(fixture.through).to.deep.equal(inMemory ? [] : [49]);
      fixture.apply(20);
      fixture.held = limits.slots + 1;
    };

    it('through the slot of the snapshot, but not while the log is within its limits', async () => {
      await grown();
      fixture.held = limits.slots;
      fixture.heldBytes = limits.bytes;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([]);
      fixture.heldBytes += 1;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([49]);
    });

    it('never beyond the last agreed checkpoint', async () => {
      await grown();
      fixture.agreed = undefined;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([]);
      fixture.agreed = 16;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([16]);
    });

    it('never beyond the progress of a reachable peer, until the log is four times its limit', async () => {
      await grown();
      fixture.peerProgress = [40, 12];
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([12]);
      fixture.peerProgress = [40, undefined];
      fixture.held = 4 * limits.slots;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([12]);
      fixture.held = 4 * limits.slots + 1;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([12, 49]);
    });

    it('not beyond the snapshot of an active transfer', async () => {
      await grown();
      fixture.transfers = [30, 20];
      fixture.held = 100 * limits.slots;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([20]);
      fixture.transfers = [];
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([20, 49]);
    });

    for (const excess of [{ heldBytes: 65 * 2 ** 20 }, { held: 140_000 }])
      it(`beyond the oldest transfer once the log has ${JSON.stringify(excess)}`, async () => {
        await grown();
        fixture.transfers = [30, 20];
        await fixture.run();
        Object.assign(fixture, excess);
        await fixture.clock.runUntil(() => fixture.truncations.length > 1, 1000);
        Object.assign(fixture, { held: undefined, heldBytes: 0 });
        await fixture.run();
        expect(fixture.truncations).to.deep.equal([20, 30]);
        fixture.transfers = [20];
        await fixture.run();
        expect(fixture.truncations).to.deep.equal([20, 30, 49]);
      });

    it('not again at the same slot', async () => {
      await grown();
      await fixture.run(1000);
      expect(fixture.truncations).to.deep.equal([49]);
    });

    it('not while the disk is full, because the truncation could not be recorded', async () => {
      await grown();
      fixture.writeAheadLog.hasSpace = false;
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([]);
    });

    it('through the last applied slot if the replica runs in memory', async () => {
      await grown(true);
      await fixture.run();
      expect(fixture.truncations).to.deep.equal([69]);
      expect(await fixture.disk.list()).to.deep.equal([]);
    });
  });

  describe('deletes segments', () => {
    it('that are truncated and covered by the snapshot, and appends the liveRecords records again', async () => {
      fixture.held = 0;
      await fixture.open();
      fixture.apply(50, 100);
      await fixture.run();
      for (const [floor, below] of [
        [30, 30],
        [70, 50],
      ] as const) {
        fixture.floor = floor;
        fixture.writeAheadLog.droppable = true;
        await fixture.run();
        expect(fixture.writeAheadLog.dropped.at(-1)).to.deep.equal({ below, live: fixture.liveRecords });
      }
    });

    it('never without a snapshot', async () => {
      fixture.held = 0;
      await fixture.open();
      fixture.apply(5);
      fixture.floor = 5;
      fixture.writeAheadLog.droppable = true;
      await fixture.run(1000);
      expect(fixture.writeAheadLog.dropped).to.deep.equal([]);
    });

    it('not while the liveRecords records are undefined', async () => {
      fixture.held = 0;
      await fixture.open();
      fixture.apply(50, 100);
      fixture.floor = 40;
      fixture.writeAheadLog.droppable = true;
      fixture.liveRecords = undefined;
      await fixture.run(1000);
      expect(fixture.writeAheadLog.dropped).to.deep.equal([]);
      fixture.liveRecords = [];
      await fixture.run();
      expect(fixture.writeAheadLog.dropped).to.deep.equal([{ below: 40, live: [] }]);
    });

    it('also if the disk is too full for the next snapshot', async () => {
      fixture.held = 0;
      await fixture.open();
      fixture.apply(50, 100);
      await fixture.run();
      fixture.disk.capacityBytes = 0;
      fixture.apply(5, 1000);
      fixture.floor = 40;
      fixture.writeAheadLog.droppable = true;
      await fixture.run();
      expect(fixture.through).to.deep.equal([49]);
      expect(fixture.writeAheadLog.dropped.map(({ below }) => below)).to.deep.equal([40]);
    });

    it('later if the disk is too full to append the liveRecords records', async () => {
      fixture.held = 0;
      await fixture.open();
      fixture.apply(50, 100);
      fixture.floor = 40;
      fixture.writeAheadLog.droppable = true;
      fixture.writeAheadLog.dropFailure = new NoSpaceError('log');
      await fixture.run();
      expect(fixture.failures).to.deep.equal([]);
      fixture.writeAheadLog.dropFailure = undefined;
      await fixture.run();
      expect(fixture.writeAheadLog.dropped).to.have.length(1);
      fixture.writeAheadLog.droppable = true;
      fixture.writeAheadLog.dropFailure = new Error('EIO');
      await fixture.run();
      expect(fixture.failures).to.deep.equal([fixture.writeAheadLog.dropFailure]);
    });
  });

  it('does nothing after it is closed', async () => {
    const compactor = await fixture.open();
    fixture.apply(3, 500);
    await compactor.close();
    await fixture.run(1000);
    expect(fixture.through).to.deep.equal([]);
    expect(fixture.clock.waiting).to.equal(0);
  });
});
