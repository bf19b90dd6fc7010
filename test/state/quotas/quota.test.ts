import { expect } from 'chai';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { KeyValueStateMachine } from '../../../src/state/machine.js';
import type { StoreOperation } from '../../../src/state/mvcc/operation.js';
import type { TransactionOperation } from '../../../src/state/mvcc/transaction.js';
import type { Command, Result, WriteOperation } from '../../../src/state/operation.js';
import { newLimits, usedBytes } from '../../../src/state/quotas/quota.js';
import { session } from '../../support/commands.js';
import { applyNext, chunksOf, digestHex, install, smallMachine } from '../../support/key-value-states.js';

/** With a key of one byte, it counts 1,000 bytes. */
const value = 'x'.repeat(799);
const putOf = (key: string): TransactionOperation => ({
  kind: 'put',
  key,
  value,
  lease: undefined,
  keepsLease: false,
});
const deleteOf = (key: string): TransactionOperation => ({ kind: 'delete', range: { key, end: undefined } });
const outcomeOf = (result: Result): string => {
  if (result.kind === 'refused') return result.refusal;
  return result.kind === 'stored' && typeof result.outcome === 'string' ? result.outcome : 'done';
};

describe('the quota', () => {
  let machine: KeyValueStateMachine;
  let sequence: number;
  const newMachine = (initialStateVersion = 6) =>
    smallMachine({ sessionParameters: defaultSessionParameters, initialStateVersion });
  const start = (stateVersion: number) => {
    [machine, sequence] = [newMachine(stateVersion), 0];
    applyNext(machine, { kind: 'open-session', idOffset: 0 });
  };
  const apply = (command: Command) => outcomeOf(applyNext(machine, command));
  const write = (kind: WriteOperation['kind'], key: string, text = value) =>
    apply({ kind: 'write', session: session(1, ++sequence), operation: { kind, key, value: text } });
  const run = (operation: StoreOperation) =>
    apply({ kind: 'store-write', session: session(1, ++sequence), operation });
  const transact = (success: TransactionOperation[], failure: TransactionOperation[] = []) =>
    run({ kind: 'transaction', transaction: { compares: [], success, failure } });
  const setLimits = (quotaBytes: number, isDefault = true, historyBytes = 2 ** 28) =>
    apply({ kind: 'set-limits', quotaBytes, historyBytes, isDefault });
  const setAlarm = (member: string, isActive: boolean) => apply({ kind: 'set-alarm', member, isActive });
  const putAll = (keys: string) => Array.from(keys, (key) => write('put', key));
  const fill = () => {
    setLimits(3000);
    expect(putAll('abcd')).to.deep.equal(['done', 'done', 'done', 'no-space']);
  };

  beforeEach(() => start(6));

  it('refuses every kind of write that adds data, and changes nothing', () => {
    fill();
    const { revision } = machine.versions;
    const nested = { compares: [], success: [putOf('e')], failure: [] };
    expect([
      write('append', 'a', 'x'),
      write('put-hash', 'a', 'x'),
      transact([deleteOf('a'), putOf('e')]),
      transact([{ kind: 'transaction', transaction: nested }]),
      run({ kind: 'grant-lease', id: '1', ttlSeconds: 5 }),
    ]).to.deep.equal(Array(5).fill('no-space'));
    expect([machine.versions.revision, usedBytes(machine.versions)]).to.deep.equal([revision, 3000]);
  });

  it('counts leases, and all puts of a transaction together', () => {
    setLimits(2100);
    expect(run({ kind: 'grant-lease', id: '1', ttlSeconds: 5 })).to.equal('done');
    expect(transact([putOf('a'), putOf('b')])).to.equal('no-space');
  });

  it('allows deletions and compactions, and clears its alarm when a tenth is free', () => {
    setLimits(20_000);
    expect(putAll('abcdefghijklmnopqrstu').indexOf('no-space')).to.equal(20);
    expect(run({ kind: 'compact', revision: 3 })).to.equal('done');
    expect(transact([deleteOf('a')], [putOf('z')])).to.equal('done');
    expect(write('put', 'a', '')).to.equal('no-space');
    transact([deleteOf('b')]);
    expect(write('put', 'a')).to.equal('done');
  });

  it('clears its alarm when it is raised or removed', () => {
    fill();
    setLimits(4000, false);
    expect(putAll('de')).to.deep.equal(['done', 'no-space']);
    setLimits(0, false);
    expect(putAll('ef')).to.deep.equal(['done', 'done']);
  });

  it('still applies after its alarm is disarmed', () => {
    fill();
    setAlarm('7', false);
    expect(machine.limits.isFull).to.equal(false);
    expect([write('put', 'd'), machine.limits.isFull]).to.deep.equal(['no-space', true]);
  });

  it('refuses writes until each alarm of an operator is cleared', () => {
    putAll('a');
    for (const member of ['1', '2', '2']) setAlarm(member, true);
    transact([deleteOf('a')]);
    setAlarm('2', false);
    expect(write('put', 'a')).to.equal('no-space');
    setAlarm('1', false);
    expect(write('put', 'a')).to.equal('done');
  });

  it('records a refusal, so that a late copy of the write does not run, also after a snapshot', () => {
    fill();
    expect(transact([putOf('e')])).to.equal('no-space');
    setLimits(0, false);
    machine = install(newMachine(), chunksOf(machine));
    sequence -= 2;
    expect([write('put', 'd'), transact([putOf('e')])]).to.deep.equal(['no-space', 'no-space']);
  });

  it('is covered by the digest and by snapshots, with the alarms', () => {
    const digests = new Set([digestHex(machine)]);
    const steps = [
      () => setLimits(10),
      () => setLimits(10, false),
      () => setLimits(20, false),
      () => setLimits(20, false, 2 ** 21),
      () => write('put', 'a'),
      () => setAlarm('18446744073709551615', true),
    ];
    for (const step of steps) {
      step();
      const copy = install(newMachine(), chunksOf(machine));
      expect([copy.limits, digestHex(copy)]).to.deep.equal([machine.limits, digestHex(machine)]);
      digests.add(digestHex(machine));
    }
    expect(digests.size).to.equal(steps.length + 1);
  });

  it('comes with limits of requests, which the digest and snapshots cover', () => {
    const command = { kind: 'set-limits', quotaBytes: 0, historyBytes: 1, isDefault: true } as const;
    const digests = [undefined, { bytes: 4096, operations: 5 }, { bytes: 4096, operations: 6 }].map(
      (requests) => {
        apply({ ...command, requests });
        expect(install(newMachine(), chunksOf(machine)).limits.requests).to.deep.equal(requests);
        return digestHex(machine);
      },
    );
    expect(new Set(digests).size).to.equal(3);
    const tooHigh = encodeCommand({ ...command, requests: { bytes: 2 ** 30, operations: 5 } });
    expect(() => machine.check(tooHigh)).to.throw('from 1024 to 10485760 bytes');
  });

  it('lowers and raises the limit of a history that is in use, and leaves a short one short', () => {
    const limitBytes = () => machine.versions.limits.historyBytes;
    setLimits(0, false, 2 ** 22);
    expect(limitBytes()).to.equal(2 ** 20);
    transact([]);
    expect(limitBytes()).to.equal(2 ** 22);
    setLimits(0, false, 2 ** 21);
    for (let count = 0; count < 50; count += 1) write('put', 'a', 'x'.repeat(100_000));
    expect(machine.versions.historyBytes).to.be.within(2 ** 20, 2 ** 21);
    setLimits(0, false, 2 ** 23);
    expect([limitBytes(), machine.hasShortHistory]).to.deep.equal([2 ** 23, false]);
  });

  it('applies by default to a new cluster, even if it has already grown beyond it', () => {
    putAll('abc');
    setLimits(2000);
    expect(write('put', 'd')).to.equal('no-space');
  });

  it('applies by default to an upgraded cluster that is below it', () => {
    start(5);
    putAll('ab');
    apply({ kind: 'raise-version', stateVersion: 6 });
    setLimits(3000);
    expect(putAll('cd')).to.deep.equal(['done', 'no-space']);
  });

  it('waits for an operator in an upgraded cluster that is above the default', () => {
    start(5);
    putAll('abc');
    apply({ kind: 'raise-version', stateVersion: 6 });
    for (const quotaBytes of [2000, 4000]) setLimits(quotaBytes);
    expect([...putAll('de'), machine.limits.origin]).to.deep.equal(['done', 'done', 'waived']);
    setLimits(5000, false);
    expect(write('put', 'f')).to.equal('no-space');
  });

  it('is not restored from a backup, and neither are the alarms', () => {
    fill();
    setAlarm('1', true);
    machine.beginCluster();
    expect(machine.limits).to.deep.equal({ ...newLimits, origin: 'inherited' });
  });

  it('does not exist before state version 6', () => {
    start(5);
    const before = digestHex(machine);
    setLimits(1);
    setAlarm('1', true);
    expect([digestHex(machine), write('put', 'a')]).to.deep.equal([before, 'done']);
  });
});
