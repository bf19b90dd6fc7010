import { expect } from 'chai';
import { ApplyLoop, type ApplyLoopOptions } from '../../src/replicated-log/apply-loop.js';
import { InflightBatches } from '../../src/replicated-log/proposals.js';
import { encodeBatch } from '../../src/replicated-log/wire.js';
import { FakeClock, turns } from '../support/fake-clock.js';
import { batchOf } from '../support/log-on-peer.js';
import { textOf } from '../support/paxos-values.js';
import { registryOf } from '../support/registries.js';

/** Apply loop of replica 1. The slots below `decidedEnd` are decided; the apply of slot 7 throws. */
function loopOver(decidedEnd: number, changes: Partial<ApplyLoopOptions<string>> = {}) {
  const applied: string[] = [];
  const progress: (number | undefined)[] = [];
  const failures: unknown[] = [];
  const loop = new ApplyLoop<string>({
    registry: registryOf(1, 3),
    stateMachine: {
      apply: (slot, commands) => {
        if (slot === 7) throw new Error('slot 7 cannot be applied');
        applied.push(...commands.map((command) => `${slot} ${textOf(command)}`));
        return commands.map(textOf);
      },
      recordedResult: () => undefined,
    },
    clock: new FakeClock(),
    inflight: new InflightBatches(),
    recoveredThrough: undefined,
    awaitsReplay: false,
    decidedValue: (slot) => (slot < decidedEnd ? encodeBatch(batchOf(2, slot + 1, 'x')) : undefined),
    onProgress: () => progress.push(loop.applied),
    onFailure: (error) => failures.push(error),
    trace: () => undefined,
    ...changes,
  });
  return { loop, applied, progress, failures };
}

describe('ApplyLoop', () => {
  it('applies consecutive decided slots in order and reports progress once', () => {
    const { loop, applied, progress } = loopOver(3);
    loop.advance();
    expect(applied).to.deep.equal(['0 x', '1 x', '2 x']);
    expect(progress).to.deep.equal([2]);
    expect([loop.applied, loop.nextSlot]).to.deep.equal([2, 3]);
  });

  it('waits while the state is congested, and then continues by itself', () => {
    const clock = new FakeClock();
    let room = 2;
    const stateMachine = {
      apply: () => [String((room -= 1))],
      isCongested: () => room === 0,
      recordedResult: () => undefined,
    };
    const { loop } = loopOver(5, { clock, stateMachine });
    loop.advance();
    clock.advance(100);
    expect(loop.applied).to.equal(1);
    room = 10;
    clock.advance(100);
    expect(loop.applied).to.equal(4);
  });

  it('begins a long slot only when the state has room for it, and then completes it', () => {
    const clock = new FakeClock();
    let hasRoom = false;
    const stateMachine = {
      apply: () => [''],
      *applyInSlices() {
        hasRoom = false;
        yield;
        return [''];
      },
      isCongested: (isLong: boolean) => isLong && !hasRoom,
      recordedResult: () => undefined,
    };
    const { loop } = loopOver(2, { clock, stateMachine });
    loop.advance();
    clock.advance(100);
    expect(loop.applied).to.equal(undefined);
    hasRoom = true;
    clock.advance(100);
    expect(loop.applied).to.equal(0);
  });

  it('applies a slot when its keys are loaded, or when that takes too long', async () => {
    const clock = new FakeClock();
    const loads: ((value: unknown) => void)[] = [];
    const stateMachine = {
      apply: () => [''],
      prefetch: () => new Promise((resolve) => loads.push(resolve)),
      recordedResult: () => undefined,
    };
    const { loop } = loopOver(3, { clock, stateMachine, sliceLimits: { items: 1, bytes: 1e6, pauseMs: 0 } });
    const finish = async (slot: number) => {
      loads[slot]!(undefined);
      await turns();
      clock.advance(0);
      return [loop.applied, loads.length];
    };
    loop.advance();
    loop.advance();
    expect([loop.applied, loads.length]).to.deep.equal([undefined, 1]);
    expect(await finish(0)).to.deep.equal([0, 2]);
    clock.advance(5000);
    expect(await finish(1), 'a late load ends no later pause').to.deep.equal([1, 3]);
    expect(await finish(2)).to.deep.equal([2, 3]);
  });

  for (const installed of [undefined, 1]) {
    it(`loads the keys of several slots at once, and takes each batch once${installed ? ', across a snapshot' : ''}`, async () => {
      const taken = new Set<number>();
      const applied: string[] = [];
      let loads = 0;
      const { loop } = loopOver(0, {
        // An engine forgets a recovered batch below its floor when it returns it.
        decidedValue: (slot) => {
          if (slot > 3 || taken.has(slot)) return undefined;
          taken.add(slot);
          return encodeBatch(batchOf(2, slot + 1, String(slot)));
        },
        stateMachine: {
          apply: (slot, [command]) => [String(applied.push(`${slot}=${textOf(command!)}`))],
          prefetch: () => Promise.resolve((loads += 1)),
          recordedResult: () => undefined,
        },
      });
      loop.advance();
      const loadsAtOnce = loads;
      if (installed !== undefined) loop.installSnapshot(installed, () => undefined);
      await turns();
      expect(applied).to.deep.equal(['0=0', '1=1', '2=2', '3=3'].slice((installed ?? -1) + 1));
      expect([loadsAtOnce, loads]).to.deep.equal([4, 4]);
    });
  }

  it('reports progress when the replay begins and after the replayed slots', async () => {
    const { loop, progress } = loopOver(5, { recoveredThrough: 3, awaitsReplay: true });
    loop.advance();
    expect(progress).to.deep.equal([]);
    await loop.replay();
    expect(progress).to.deep.equal([3, 4]);
  });

  it('reports a failed apply once and stops', async () => {
    const { loop, applied, failures } = loopOver(9);
    loop.advance();
    expect(failures.map(String)).to.deep.equal(['Error: slot 7 cannot be applied']);
    loop.advance();
    await loop.replay();
    loop.installSnapshot(20, () => applied.push('installed'));
    expect(applied).to.have.length(7);
    expect(failures).to.have.length(1);
  });

  it('resolves all waiters on close and stops', async () => {
    const { loop, applied } = loopOver(3);
    let ended = false;
    const wait = loop.whenApplied(0).then(() => (ended = true));
    await turns();
    expect(ended).to.equal(false);
    loop.close();
    await wait;
    loop.advance();
    await loop.replay();
    loop.installSnapshot(20, () => applied.push('installed'));
    expect(applied).to.deep.equal([]);
  });
});

describe('ApplyLoop in slices', () => {
  const sliceLimits = { items: 8, bytes: 1000, pauseMs: 1 };

  it('applies a bounded number of commands in a turn, however often it is called', () => {
    const clock = new FakeClock();
    const { loop, progress } = loopOver(7, { clock, sliceLimits });
    for (let call = 0; call < 7; call += 1) loop.advance();
    expect(loop.applied).to.equal(1);
    clock.advance(3);
    expect(progress).to.deep.equal([1, 3, 5, 6]);
    expect(clock.waiting).to.equal(0);
  });

  it('applies a bounded number of bytes in a turn', () => {
    const decidedValue = (slot: number) => encodeBatch(batchOf(2, slot + 1, 'x'.repeat(1000)));
    const { loop } = loopOver(7, { decidedValue, sliceLimits });
    loop.advance();
    expect(loop.applied).to.equal(0);
  });

  /** Slots 0 and 1 are decided, and each takes three slices. */
  function longSlots() {
    const clock = new FakeClock();
    const slices: number[] = [];
    const { loop, failures } = loopOver(2, {
      ...{ clock, sliceLimits },
      stateMachine: {
        apply: () => [],
        *applyInSlices(slot, _commands, budget) {
          for (let slice = 0; slice < 3; slice += 1) {
            slices.push(slot);
            budget.spend(sliceLimits.items, 0);
            yield;
          }
          return ['done'];
        },
        recordedResult: () => undefined,
      },
    });
    loop.advance();
    return { loop, clock, slices, failures };
  }

  it('counts a slot as applied only after its last slice', async () => {
    const { loop, clock, slices } = longSlots();
    let isApplied = false;
    void loop.whenApplied(0).then(() => (isApplied = true));
    clock.advance(2);
    await turns();
    expect([slices, loop.applied, isApplied]).to.deep.equal([[0, 0, 0], undefined, false]);
    clock.advance(1);
    await turns();
    expect([slices, loop.applied, isApplied]).to.deep.equal([[0, 0, 0, 1], 0, true]);
  });

  it('gives up a slot that a snapshot covers, and continues behind the snapshot', () => {
    const { loop, clock, slices, failures } = longSlots();
    loop.installSnapshot(0, () => undefined);
    clock.advance(10);
    expect([slices, loop.applied, failures]).to.deep.equal([[0, 1, 1, 1], 1, []]);
  });

  it('runs no slice after close', () => {
    const { loop, clock, slices } = longSlots();
    loop.close();
    expect(clock.waiting).to.equal(0);
    loop.advance();
    expect([slices, loop.applied]).to.deep.equal([[0], undefined]);
  });
});
