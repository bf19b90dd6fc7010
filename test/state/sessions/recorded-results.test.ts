import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { SliceBudget, defaultSliceLimits } from '../../../src/runtime/time-slices.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { compareKeys } from '../../../src/state/mvcc/key-range.js';
import { stateVersions } from '../../../src/state/versions.js';
import { idsOf } from '../../support/registries.js';
import { RandomLog } from '../random-log.js';

/** By state version. Replicas of different releases apply the same log, so none of these may ever change (R14). */
const recorded: Record<number, string> = {
  1: 'bcb0a0c3eb118bda',
  2: 'f07a32d9ef572a33',
  3: '3887eb6c74e2d47e',
  4: '5e51b53b02cd9fd0',
  5: '4947d0ab2f4aea5e',
  6: '86ec6310105a6f65',
  7: 'd08368d9b6c419d3',
  8: '1c27855a02c7376a',
  9: 'd27d88504f3496c7',
  10: '7396babb59ac8ae9',
  11: 'a65366f1c8c2d73a',
  12: '872e8b895ff0839a',
  13: 'bb660013bd66ae70',
  14: 'b26e1e3135cd014f',
  15: 'ced336bf7ff60972',
  16: '48b4e86e77d028b5',
  17: '9b036c6eddb9a13b',
  18: 'acad73bcbc2927cf',
  19: '63b94bb1f07ea232',
};

const inKeyOrder = (_: string, value: unknown) =>
  value?.constructor === Object
    ? Object.entries(value)
        .filter(([, field]) => field !== undefined)
        .sort(([one], [other]) => compareKeys(one, other))
    : value;

/** Hashes the commands, results, digests and snapshots of some logs. The first one begins at the version before. */
function hashOfLogs(stateVersion: number, sliceItems: number): string {
  const hash = createHash('sha256');
  for (let number = 0; number < 3; number += 1) {
    const state = new KeyValueStateMachine({
      initialStateVersion: stateVersion - Number(number === 0),
      sessionParameters: { ...defaultSessionParameters, sessionLimit: 3, sessionRepliesLimitBytes: 500 },
      historyLimits: { historyBytes: 3000, chunkBytes: 500 },
      usedHistoryLimitBytes: 6000,
      members: idsOf(1, 2, 3).map((id) => ({ id, address: '' })),
      changeDistanceSlots: 5,
    });
    const log = new RandomLog(`${stateVersion} ${number}`, state, number === 2);
    const budget = new SliceBudget({ ...defaultSliceLimits, items: sliceItems });
    for (let slot = 0; slot < 200; slot += 1) {
      const commands =
        slot === 50 ? [encodeCommand({ kind: 'raise-version', stateVersion })] : log.nextSlot();
      for (const command of commands) {
        state.check(command);
        hash.update(command);
      }
      let work = state.applyInSlices(slot, commands, budget);
      while (!Array.isArray(work)) {
        budget.renew();
        const step = work.next();
        if (step.done) work = step.value;
      }
      hash.update(JSON.stringify(work, inKeyOrder)).update(state.digest());
    }
    for (const chunk of state.snapshot().chunks()) hash.update(chunk);
  }
  return hash.digest('hex').slice(0, 16);
}

describe('random logs', () => {
  for (let version = stateVersions.minimum; version <= stateVersions.maximum; version += 1)
    it(`have the recorded results, digests and snapshots in state version ${version}, at once and in slices`, () => {
      expect([hashOfLogs(version, Infinity), hashOfLogs(version, 2)]).to.deep.equal([
        recorded[version],
        recorded[version],
      ]);
    });
});
