import { expect } from 'chai';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { untilCompacted } from '../../src/state/mvcc/history.js';
import { clientId, type WriteOperation } from '../../src/state/operation.js';
import { DrivenState, putting, transaction } from './driven-state.js';

/** A state of version 17, in which the writes of `KVService` have a session of their own. */
function beforeUpgrade() {
  const driven = new DrivenState();
  driven.state = new KeyValueStateMachine({
    sessionParameters: defaultSessionParameters,
    initialStateVersion: 17,
  });
  for (let count = 0; count < 2; count += 1) driven.apply({ kind: 'open-session', idOffset: 0 });
  let sequence = 0;
  const write = (kind: WriteOperation['kind'], value = 'v') => {
    sequence += 1;
    const session = { clientId: clientId(2), sequence, acknowledgedThrough: sequence - 1 };
    expect(driven.apply({ kind: 'write', session, operation: { kind, key: 'k', value } })).to.include({
      kind,
    });
  };
  const upgrade = () => {
    driven.apply({ kind: 'raise-version', stateVersion: 18 });
    driven.reload();
  };
  return { driven, write, upgrade };
}

describe('a write of KVService', () => {
  for (const kind of ['put', 'append', 'put-hash'] as const)
    it(`keeps the lease of its key from state version 18 on: ${kind}`, () => {
      const { driven, write, upgrade } = beforeUpgrade();
      driven.run({ kind: 'grant-lease', id: '7', ttlSeconds: 60 });
      const leaseAfterWrite = () => {
        driven.run(transaction(putting('k', 'leased', '7')));
        write(kind);
        return driven.state.versions.get('k')!.lease;
      };
      expect(leaseAfterWrite()).to.equal(undefined);
      upgrade();
      expect(leaseAfterWrite()).to.equal('7');
      driven.run({ kind: 'revoke-lease', id: '7' });
      expect(driven.state.versions.get('k')).to.equal(undefined);
    });

  for (const historyBytes of [2 ** 22, untilCompacted])
    it(`gets the cluster's limit of ${historyBytes} bytes for the history from state version 18 on`, () => {
      const { driven, write, upgrade } = beforeUpgrade();
      driven.apply({ kind: 'set-limits', quotaBytes: 0, historyBytes, isDefault: false });
      const historyAfterWrites = () => {
        for (let count = 0; count < 100; count += 1) write('put', 'v'.repeat(2 ** 16));
        return driven.state.versions.historyBytes;
      };
      expect(historyAfterWrites()).to.be.at.most(2 ** 20);
      upgrade();
      expect(historyAfterWrites()).to.be.within(3 * 2 ** 20, historyBytes);
      expect(driven.state.versions.limits).to.include({ historyBytes });
    });
});
