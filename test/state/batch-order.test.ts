import { expect } from 'chai';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { rememberedOrigins } from '../../src/state/batch-order.js';
import type { KeyValueStateMachine } from '../../src/state/machine.js';
import type { Command } from '../../src/state/operation.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { chunksOf, digestHex, install, smallMachine } from '../support/key-value-states.js';

const alarm = (isActive: boolean): Command => ({ kind: 'set-alarm', member: '7', isActive });
const policy = (replaceAfterMs: number): Command => ({ kind: 'set-member-policy', replaceAfterMs });
const read: Command = { kind: 'get', key: 'k' };

describe('the order of batches', () => {
  let machine: KeyValueStateMachine;
  beforeEach(() => (machine = smallMachine()));

  /** Returns the number of commands that have run. */
  function apply(origin: number, number: number, commands: Command[], directory = 'a'): number {
    const source = { origin: replicaId(origin), incarnation: incarnation(directory.repeat(32)), number };
    return machine.apply((machine.applied ?? -1) + 1, commands.map(encodeCommand), source).length;
  }

  it('does not let a copy undo the command of another origin', () => {
    apply(1, 5, [alarm(true), policy(60_000)]);
    apply(2, 1, [alarm(false), policy(90_000)]);
    const before = digestHex(machine);
    expect(apply(1, 5, [alarm(true), policy(60_000)])).to.equal(0);
    expect([machine.limits.alarms, machine.membership.replaceAfterMs]).to.deep.equal([[], 90_000]);
    expect([machine.applied, digestHex(machine)]).to.deep.equal([2, before]);
  });

  it('runs no command of a batch that a later one has overtaken', () => {
    apply(1, 6, [alarm(false)]);
    expect([apply(1, 5, [read, alarm(true)]), machine.limits.alarms]).to.deep.equal([0, []]);
  });

  it('lets batches of repeatable commands pass in any order, and does not record them', () => {
    expect([
      apply(1, 9, [read]),
      apply(1, 6, [alarm(true)]),
      apply(1, 5, [read]),
      apply(1, 5, [read]),
    ]).to.deep.equal([1, 1, 1, 1]);
  });

  it('counts the batches of each directory apart', () => {
    apply(1, 6, [alarm(true)]);
    expect(apply(1, 1, [alarm(false)], 'b')).to.equal(1);
  });

  it('holds after a snapshot', () => {
    apply(1, 5, [alarm(true)]);
    machine = install(smallMachine(), chunksOf(machine));
    expect([apply(1, 5, [alarm(true)]), apply(1, 6, [alarm(true)])]).to.deep.equal([0, 1]);
  });

  it('begins again in a restored cluster', () => {
    apply(1, 5, [alarm(true)]);
    machine.beginCluster();
    expect(apply(1, 1, [alarm(true)])).to.equal(1);
  });

  it('forgets the origin that has been silent for longest', () => {
    for (let origin = 1; origin <= rememberedOrigins; origin += 1) apply(origin, 1, [alarm(true)]);
    apply(1, 2, [alarm(true)]);
    apply(rememberedOrigins + 1, 1, [alarm(true)]);
    const origins = machine.administration.lastBatches?.map(({ origin }) => origin);
    expect(origins).to.have.length(rememberedOrigins).and.include(1).and.not.include(2);
  });

  it('changes no result at state version 18', () => {
    machine = smallMachine({ initialStateVersion: 18 });
    expect([apply(1, 5, [alarm(true)]), apply(1, 5, [alarm(true)])]).to.deep.equal([1, 1]);
    expect(machine.administration.lastBatches).to.equal(undefined);
  });
});
