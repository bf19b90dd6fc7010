import { expect } from 'chai';
import * as fc from 'fast-check';
import { defaultSliceLimits, SliceBudget, type SliceLimits } from '../../src/runtime/time-slices.js';
import { noArguments } from '../../src/state/auth/changes.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { unlimited, withPrefix } from '../../src/state/mvcc/key-range.js';
import type { StoreOperation } from '../../src/state/mvcc/operation.js';
import type { VersionedStore } from '../../src/state/mvcc/store.js';
import type { Transaction } from '../../src/state/mvcc/transaction.js';
import type { Command, Result } from '../../src/state/operation.js';
import { ReadView } from '../../src/state/reads/read-view.js';
import { named, putCommand, session, writeCommand } from '../support/commands.js';
import { FakeClock } from '../support/fake-clock.js';
import { applyNext, chunksOf, digestHex, install } from '../support/key-value-states.js';
import { leaseIds, numbers, transactions, values } from './mvcc/transactions.js';

const allKeys = { key: '', end: unlimited };
const leases = ['-3', '5', '9223372036854775807'];

function newMachine(): KeyValueStateMachine {
  const machine = new KeyValueStateMachine({
    sessionParameters: defaultSessionParameters,
    historyLimits: { historyBytes: 3000, chunkBytes: 500 },
  });
  applyNext(machine, { kind: 'open-session', idOffset: 0 });
  return machine;
}

const storeOf = ({ versions }: KeyValueStateMachine): VersionedStore => versions;

const write = (sequence: number, operation: StoreOperation): Command => ({
  kind: 'store-write',
  session: session(1, sequence, sequence - 1),
  operation,
});

const transaction = (parts: Partial<Transaction>): StoreOperation => ({
  kind: 'transaction',
  transaction: { compares: [], success: [], failure: [], ...parts },
});

const begin = (machine: KeyValueStateMachine, commands: readonly Command[], budget: SliceBudget) =>
  machine.applyInSlices((machine.applied ?? -1) + 1, commands.map(encodeCommand), budget);

/** Applies the next slot, and calls `onPause` between its slices. */
function applySliced(
  machine: KeyValueStateMachine,
  commands: readonly Command[],
  limits: SliceLimits,
  onPause: () => void,
): Result[] {
  const budget = new SliceBudget(limits);
  const work = begin(machine, commands, budget);
  if (Array.isArray(work)) return work;
  for (let step = work.next(); ; step = work.next()) {
    if (step.done === true) return step.value;
    onPause();
    budget.renew();
  }
}

/** Everything that clients can read. */
function visible(machine: KeyValueStateMachine): string {
  const store = storeOf(machine);
  const view = new ReadView(machine, new FakeClock());
  const { revision, historyRevision, keyCount, liveBytes, historyBytes } = view;
  const { kept, others } = store.view().contentAt(revision);
  const compare = { range: allKeys, relation: 'greater', target: 'mod', operand: 0 } as const;
  return JSON.stringify({
    ...{ revision, keyCount, liveBytes, historyBytes },
    keys: [...view.range(allKeys)],
    frozen: [...store.backend.frozen().range(allKeys, { revision })],
    text: machine.store.get({ kind: 'get', key: 'a' }),
    outcome: view.evaluate({ compares: [compare], success: [], failure: [] }),
    changes: [...view.changes(historyRevision)],
    hashes: [kept, ...others].map(({ first, second }) => [first, second]),
    leases: leases.map((id) => [view.leases.get(id), [...view.leases.keys(id)].sort()]),
    leased: [...view.leases.allKeys()].sort(),
  });
}

const operations: fc.Arbitrary<StoreOperation> = fc.oneof(
  { weight: 12, arbitrary: transactions.map(transaction) },
  { weight: 3, arbitrary: leaseIds.map((id) => ({ kind: 'grant-lease', id, ttlSeconds: 5 }) as const) },
  leaseIds.map((id) => ({ kind: 'revoke-lease', id }) as const),
  numbers.map((revision) => ({ kind: 'compact', revision }) as const),
);

/** Each entry makes a command of a sequence number. Some are copies, by their session or by their request id. */
const entries = fc.oneof(
  { weight: 10, arbitrary: operations.map((operation) => (at: number) => [write(at, operation)]) },
  operations.map((operation) => (at: number) => [write(at, operation), write(at, operation)]),
  operations.map(
    (operation) => (at: number) => [at, at + 1].map((one) => named(write(one, operation), `id ${at % 3}`)),
  ),
  values.map((value) => (at: number) => [writeCommand(session(1, at, at - 1), 'put', 'a', value)]),
  fc.tuple(leaseIds, fc.integer({ min: 1, max: 3 })).map(([id, renewal]) => (): Command[] => [
    { kind: 'expire-lease', id, renewal },
  ]),
  fc
    .constantFrom(700, 1100)
    .map((quotaBytes) => (): Command[] => [
      { kind: 'set-limits', quotaBytes, historyBytes: 3000, isDefault: false },
    ]),
);

const slots = fc.array(fc.array(entries, { maxLength: 3 }), { minLength: 5, maxLength: 20 }).map((log) => {
  let sequence = -1;
  return log.map((slot) => slot.flatMap((entry) => entry((sequence += 2))));
});

describe('a slot that is applied in slices', () => {
  it('has the results and the state of one that is applied at once, and never shows a part of a command', async function () {
    this.timeout(60_000);
    let pauses = 0;
    const property = fc.property(slots, fc.integer({ min: 1, max: 4 }), (log, items) => {
      const [sliced, atOnce, oneByOne] = [newMachine(), newMachine(), newMachine()];
      for (const commands of log) {
        const whole = [visible(oneByOne)];
        for (const command of commands) {
          applyNext(oneByOne, command);
          whole.push(visible(oneByOne));
        }
        const results = applySliced(sliced, commands, { ...defaultSliceLimits, items }, () => {
          pauses += 1;
          expect(whole).to.include(visible(sliced));
          expect([sliced.applied, digestHex(sliced)]).to.deep.equal([atOnce.applied, digestHex(atOnce)]);
        });
        expect(results).to.deep.equal(atOnce.apply((atOnce.applied ?? -1) + 1, commands.map(encodeCommand)));
        expect([digestHex(sliced), visible(sliced)]).to.deep.equal([digestHex(atOnce), visible(atOnce)]);
      }
      expect(Buffer.concat(chunksOf(sliced)).equals(Buffer.concat(chunksOf(atOnce)))).to.equal(true);
    });
    await fc.assert(property, { numRuns: 150 });
    expect(pauses).to.be.above(500);
  });

  const keyCount = 1000;
  const limits = { items: 100, bytes: 10_000, pauseMs: 0 };
  const deletion = write(
    keyCount + 2,
    transaction({ success: [{ kind: 'delete', range: withPrefix('k') }] }),
  );

  /** All keys belong to lease 5. */
  function filled(keyBytes = 8): KeyValueStateMachine {
    const machine = newMachine();
    applyNext(machine, write(1, { kind: 'grant-lease', id: '5', ttlSeconds: 5 }));
    for (let key = 0; key < keyCount; key += 1)
      applyNext(machine, putCommand(session(1, key + 2, key + 1), `k${key}`.padEnd(keyBytes), 'v', '5'));
    return machine;
  }

  const ends: Record<string, Command> = {
    'a deletion of a prefix': deletion,
    'a revocation': write(keyCount + 2, { kind: 'revoke-lease', id: '5' }),
    'an expiry': { kind: 'expire-lease', id: '5', renewal: 1 },
  };
  for (const [name, command] of Object.entries(ends)) {
    for (const [keyBytes, keysPerSlice] of [
      [8, 100],
      [1000, 10],
    ] as const) {
      it(`deletes at most ${keysPerSlice} keys of ${keyBytes} bytes in a slice of ${name}`, () => {
        const machine = filled(keyBytes);
        const counts = [0];
        const count = () =>
          counts.push(
            [...storeOf(machine).backend.reader.newest(allKeys)].filter(
              ([, version]) => version === undefined,
            ).length,
          );
        applySliced(machine, [command], limits, count);
        count();
        expect(Math.max(...counts.map((now, index) => now - (counts[index - 1] ?? 0)))).to.equal(
          keysPerSlice,
        );
        expect([counts.at(-1), machine.store.size]).to.deep.equal([keyCount, 0]);
      });
    }
  }

  it('compares a range in slices, and counts deleted keys too', () => {
    const machine = filled();
    const compare = { range: withPrefix('k'), relation: 'less', target: 'version', operand: 2 } as const;
    const pausesOf = (sequence: number) => {
      let pauses = 0;
      applySliced(
        machine,
        [write(sequence, transaction({ compares: [compare] }))],
        limits,
        () => (pauses += 1),
      );
      return pauses;
    };
    expect(pausesOf(keyCount + 2)).to.equal(10);
    applyNext(machine, write(keyCount + 3, transaction({ success: [{ kind: 'delete', range: allKeys }] })));
    expect(pausesOf(keyCount + 4)).to.equal(10);
  });

  it('pauses between the changes of many roles, each of which copies them all', () => {
    const machine = newMachine();
    const additions = Array.from({ length: 400 }, (_, index): Command => ({
      kind: 'store-write',
      session: session(1, index + 1, index),
      operation: { kind: 'change-auth', change: { ...noArguments, action: 'add-role', role: `${index}` } },
    }));
    for (const addition of additions.slice(0, 300)) applyNext(machine, addition);
    let pauses = 0;
    applySliced(machine, additions.slice(300), limits, () => (pauses += 1));
    expect(pauses).to.be.within(10, 15);
    expect(machine.administration.auth.roles.size).to.equal(400);
  });

  it('is applied at once if it is short, also in a large store', () => {
    const short = write(
      keyCount + 2,
      transaction({ success: [{ kind: 'delete', range: withPrefix('k99') }] }),
    );
    expect(begin(filled(), [short], new SliceBudget(limits))).to.be.an('array');
  });

  it('leaves snapshots at the slot before it', () => {
    const machine = filled();
    const before = Buffer.concat(chunksOf(machine));
    const snapshots: Buffer[] = [];
    const commands = [{ kind: 'open-session', idOffset: 0 } as const, deletion];
    applySliced(machine, commands, limits, () => snapshots.push(Buffer.concat(chunksOf(machine))));
    expect(snapshots.map((snapshot) => snapshot.equals(before))).to.deep.equal(Array(10).fill(true));
  });

  it('is replaced by a snapshot, while earlier views keep the state before it', () => {
    const [machine, ahead] = [filled(), filled()];
    applyNext(ahead, deletion);
    const work = begin(machine, [deletion], new SliceBudget(limits));
    if (Array.isArray(work)) expect.fail('the deletion was applied at once');
    work.next();
    const view = new ReadView(machine, new FakeClock());
    expect(view.keyCount).to.equal(keyCount);
    install(machine, chunksOf(ahead));
    expect([machine.applied, digestHex(machine)]).to.deep.equal([ahead.applied, digestHex(ahead)]);
    expect([...view.range(allKeys)]).to.have.length(keyCount);
  });
});
