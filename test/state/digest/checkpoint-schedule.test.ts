import { expect } from 'chai';
import { CheckpointSchedule } from '../../../src/state/digest/checkpoint-schedule.js';

const command = (bytes: number): Uint8Array[] => [new Uint8Array(bytes)];

/** Slots from `first` to `last` after which a checkpoint is due, with `bytes` of commands in each slot. */
const dueSlots = (schedule: CheckpointSchedule, first: number, last: number, bytes: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index).filter((slot) =>
    schedule.isDueAfter(slot, command(bytes)),
  );

describe('CheckpointSchedule', () => {
  it('is due after each slot above 0 that is a multiple of the interval', () => {
    expect(dueSlots(new CheckpointSchedule(), 0, 3000, 100)).to.deep.equal([1024, 2048]);
    expect(dueSlots(new CheckpointSchedule(10), 0, 35, 100)).to.deep.equal([10, 20, 30]);
  });

  it('is due after every 64 slots with 4 MiB of commands', () => {
    expect(dueSlots(new CheckpointSchedule(), 0, 200, 64 * 1024)).to.deep.equal([64, 128, 192]);
    expect(dueSlots(new CheckpointSchedule(), 1, 200, 64 * 1024 - 1)).to.deep.equal([]);
  });

  it('is the same from the second window on for a replica that started later', () => {
    const schedule = new CheckpointSchedule();
    expect(dueSlots(schedule, 100, 260, 64 * 1024)).to.deep.equal([192, 256]);
    schedule.reset();
    expect(dueSlots(schedule, 300, 400, 64 * 1024)).to.deep.equal([384]);
  });
});
