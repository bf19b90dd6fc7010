import { expect } from 'chai';
import { Hasher } from '../../../src/runtime/hash.js';
import { defaultSessionParameters, valueLimitBytes } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import type { Command } from '../../../src/state/operation.js';
import { RecentRequests } from '../../../src/state/sessions/recent-requests.js';
import { identityOf } from '../../../src/state/sessions/session-entry.js';
import { settledHeapBytes } from '../../correctness/scenarios/heap.js';
import { deleteCommand, named, session, writeCommand } from '../../support/commands.js';
import { applyEach, applyNext, chunksOf, digestHex, install } from '../../support/key-value-states.js';

const newMachine = () => new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
const opened: readonly Command[] = [
  { kind: 'open-session', idOffset: 0 },
  { kind: 'open-session', idOffset: 0 },
];
const append = (id: number, sequence: number, value: string, requestId: string): Command =>
  named(writeCommand(session(id, sequence), 'append', 'k', value), requestId);
const valueOf = (machine: KeyValueStateMachine) => machine.store.get({ kind: 'get', key: 'k' });

describe('a write with a request id', () => {
  it('runs once, whichever sessions its copies have, also after a snapshot', () => {
    const machine = newMachine();
    applyEach(machine, [...opened, append(1, 1, 'x', 'one'), append(2, 1, 'x', 'one')]);
    expect(valueOf(machine)).to.have.property('value', 'x');
    const copy = install(newMachine(), chunksOf(machine));
    for (const each of [machine, copy]) applyEach(each, [append(2, 2, 'x', 'one'), append(2, 3, 'x', 'two')]);
    expect(valueOf(copy)).to.have.property('value', 'xx');
    expect(digestHex(copy)).to.equal(digestHex(machine));
  });

  it('gets the result of the first copy, with a long text too', () => {
    const machine = newMachine();
    const first = 'é'.repeat(valueLimitBytes / 2);
    const putHash = (sequence: number): Command =>
      named(writeCommand(session(1, sequence), 'put-hash', 'k', 'x'), 'hash');
    applyEach(machine, [...opened, writeCommand(session(1, 1), 'put', 'k', first), putHash(2)]);
    const copy = install(newMachine(), chunksOf(machine));
    expect(applyNext(copy, putHash(3))).to.deep.equal({ kind: 'put-hash', previousValue: first });
  });

  it('does not keep a long key in memory', async () => {
    const machine = newMachine();
    applyEach(machine, opened);
    const beforeBytes = await settledHeapBytes();
    for (let count = 1; count <= 2000; count += 1)
      applyNext(
        machine,
        named(deleteCommand(session(1, count, count - 1), 'k'.repeat(20_000)), `id-${count}`),
      );
    expect((await settledHeapBytes()) - beforeBytes).to.be.below(10e6);
    expect(machine.applied).to.be.above(2000);
  });

  it('applies to operations on the versioned store', () => {
    const machine = newMachine();
    const remove = (id: number, sequence: number) => named(deleteCommand(session(id, sequence), 'k'), 'gone');
    const [result] = applyEach(machine, [
      ...opened,
      writeCommand(session(1, 1), 'put', 'k', 'v'),
      remove(1, 2),
    ]).slice(-1);
    applyNext(machine, writeCommand(session(1, 3), 'put', 'k', 'later'));
    expect(applyNext(machine, remove(2, 1))).to.deep.equal(result);
    expect(valueOf(machine)).to.have.property('value', 'later');
  });

  it('is refused for good if the id belongs to another write', () => {
    const machine = newMachine();
    const other = append(1, 2, 'y', 'one');
    const results = applyEach(machine, [...opened, append(1, 1, 'x', 'one'), other, other]);
    for (const result of results.slice(-2)) expect(result).to.include({ refusal: 'request-id-reused' });
    expect(valueOf(machine)).to.have.property('value', 'x');
  });
});

describe('RecentRequests', () => {
  it('recognizes as many requests as its limit, and its sum covers those', () => {
    const run = (limit: number, ids: readonly string[]) => {
      const requests = new RecentRequests(limit);
      let runs = 0;
      for (const id of ids) {
        const identity = identityOf(new Hasher().text('w').finish());
        if (requests.recorded(id, identity) !== undefined) continue;
        runs += 1;
        requests.record(id, identity, { kind: 'put' });
      }
      return { runs, requests };
    };
    expect(run(2, ['a', 'b', 'a', 'b']).runs).to.equal(2);
    const { runs, requests } = run(2, ['a', 'b', 'c', 'b', 'a']);
    expect(runs).to.equal(4);
    expect(requests.view().requests.map(({ id }) => id)).to.deep.equal(['c', 'a']);
    const restored = new RecentRequests(2);
    for (const request of requests.view().requests) restored.add(request);
    expect(restored.view()).to.deep.equal(requests.view());
  });
});
