import { expect } from 'chai';
import { SliceBudget, defaultSliceLimits } from '../../src/runtime/time-slices.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { oneKey, withPrefix } from '../../src/state/mvcc/key-range.js';
import { totalsOf } from '../../src/state/mvcc/view.js';
import { clientId, type Command, type Result, type SessionOperation } from '../../src/state/operation.js';
import { DrivenState, keeping, putting, transaction } from './driven-state.js';

const value = 'v'.repeat(1_000_000);
const sessionOf = (id: number, sequence: number) => ({
  clientId: clientId(id),
  sequence,
  acknowledgedThrough: 0,
});
const isPostponed = (result: Result) => result.kind === 'refused' && result.refusal === 'postponed';

function drivenAt(initialStateVersion: number) {
  const driven = new DrivenState();
  driven.state = new KeyValueStateMachine({
    sessionParameters: defaultSessionParameters,
    initialStateVersion,
  });
  for (let count = 0; count < 50; count += 1) driven.apply({ kind: 'open-session', idOffset: 0 });
  return driven;
}

const stored = (id: string, operation: SessionOperation): Command => ({
  kind: 'store-write',
  session: sessionOf(Number(id), 1),
  operation,
});
const text = (kind: 'append' | 'put-hash', id: string) =>
  ({ kind: 'write', session: sessionOf(Number(id), 1), operation: { kind, key: id, value: 'x' } }) as const;

/** Each of these costs about 1 MB. */
const shortCommands: Record<string, (id: string) => Command> = {
  'puts that keep their values': (id) => stored(id, transaction(keeping(id))),
  'nested deletions': (id) =>
    stored(
      id,
      transaction({
        kind: 'transaction',
        transaction: {
          compares: [],
          success: [{ kind: 'delete', range: withPrefix(`${id}/`) }],
          failure: [],
        },
      }),
    ),
  revocations: (id) => stored(id, { kind: 'revoke-lease', id }),
  expiries: (id) => ({ kind: 'expire-lease', id, renewal: Number(id) - 9 }),
  appends: (id) => text('append', id),
  'hashing puts': (id) => text('put-hash', id),
  gets: (id) => ({ kind: 'get', key: id }),
};
const ids = Array.from({ length: 12 }, (_, index) => String(10 + index));

function filled(stateVersion: number) {
  const driven = drivenAt(stateVersion);
  for (const id of ids) {
    driven.run({ kind: 'grant-lease', id, ttlSeconds: 5 });
    driven.run(transaction(putting(id, value), putting(`${id}/`.padEnd(500_000), '', id)));
  }
  return driven;
}

describe('the cost of a slot', () => {
  for (const [name, commandOf] of Object.entries(shortCommands)) {
    it(`postpones ${name} beyond its limit from state version 15 on, and runs them in the next slot`, () => {
      const commands = ids.map((id) => encodeCommand(commandOf(id)));
      const earlier = filled(14).state;
      const expected = earlier.apply(earlier.applied! + 1, commands);
      expect(expected.filter(isPostponed)).to.deep.equal([]);

      const { state } = filled(15);
      const first = state.apply(state.applied! + 1, commands);
      expect(first.map(isPostponed)).to.deep.equal(ids.map((_, index) => index >= 9));
      const second = state.apply(state.applied! + 1, commands.slice(9));
      expect([...first.slice(0, 9), ...second]).to.deep.equal(expected);
      expect(totalsOf(state.versions)).to.deep.equal(totalsOf(earlier.versions));
    });
  }

  it('neither counts nor postpones plain puts', () => {
    const driven = filled(15);
    const operations = [
      ...ids.map((id) => transaction(putting(id, value))),
      transaction(...ids.map((id) => keeping(id))),
      transaction(putting('plain')),
    ];
    const results = driven.state.apply(
      driven.state.applied! + 1,
      operations.map((one) => driven.issue(one)),
    );
    expect(results.filter(isPostponed)).to.deep.equal([]);
  });

  it('takes several slices if short transactions keep or compare long values', () => {
    const driven = filled(15);
    const compares = ids.map(
      (id) => ({ range: oneKey(id), target: 'value', relation: 'not-equal', operand: '' }) as const,
    );
    const comparing = { kind: 'transaction', transaction: { compares, success: [], failure: [] } } as const;
    for (const operation of [transaction(...ids.map((id) => keeping(id))), comparing]) {
      const budget = new SliceBudget(defaultSliceLimits);
      const work = driven.state.applyInSlices(driven.state.applied! + 1, [driven.issue(operation)], budget);
      let pauses = 0;
      for (; !Array.isArray(work) && work.next().done !== true; pauses += 1) budget.renew();
      expect(pauses).to.equal(2);
    }
  });

  it('leaves at most 32 MiB of replies in sessions, and 16 MiB with request ids', () => {
    const recorded = [14, 15].map((stateVersion) => {
      const driven = drivenAt(stateVersion);
      for (let id = 2; id < 38; id += 1) {
        driven.run(transaction(putting(String(id), value)));
        driven.apply({ ...text('put-hash', String(id)), requestId: String(id) });
      }
      return [Math.floor(driven.state.sessions.repliesBytes / value.length), driven.state.requests.size];
    });
    expect(recorded).to.deep.equal([
      [36, 36],
      [33, 16],
    ]);
  });
});
