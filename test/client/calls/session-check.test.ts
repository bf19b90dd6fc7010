import { expect } from 'chai';
import { withSessionCheck } from '../../../src/client/calls/session-check.js';
import type { StoreConnection } from '../../../src/client/store/requests.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { FakeClock } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';

describe('a write with a session in its metadata', () => {
  for (const isCopy of [false, true])
    it(`is not sent to an earlier release ${isCopy ? 'as a copy' : 'on a new connection'}`, async () => {
      const calls: string[] = [];
      let stateVersion = 16;
      let disconnect = (): void => undefined;
      const replica: Partial<StoreConnection> = {
        describe: () =>
          Promise.resolve(calls.push('describe')).then(() => ({ stateVersion, historyId: '', group: 1 })),
        revokeLease: (id) => Promise.resolve(void calls.push(id)),
      };
      const store = withSessionCheck(
        replica as StoreConnection,
        new FakeClock(),
        (listener) => (disconnect = listener),
      );
      const options = { timeoutMs: 1000, session: '1 1 0' };
      for (const id of ['1', '2']) await store.revokeLease(id, options);
      stateVersion = 15;
      if (!isCopy) disconnect();
      const error = await rejection(
        store.revokeLease('3', { ...options, mayHaveExecuted: isCopy }),
        CallError,
      );
      expect(error.reason).to.equal('SESSION_EXPIRED');
      expect(calls).to.deep.equal(['describe', '1', '2', 'describe']);
    });
});
