import type { Issuer } from '../../src/state/administration.js';
import { noArguments, type AuthChange } from '../../src/state/auth/changes.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { encodeIssuer } from '../../src/state/codec/issuer.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import type { TransactionOperation } from '../../src/state/mvcc/transaction.js';
import { clientId, type Command, type SessionOperation } from '../../src/state/operation.js';

export const emptyState = (initialStateVersion?: number) =>
  new KeyValueStateMachine({ sessionParameters: defaultSessionParameters, initialStateVersion });

export const putting = (key: string, value = '', lease?: string): TransactionOperation => ({
  kind: 'put',
  key,
  value,
  lease,
  keepsLease: false,
});

export const keeping = (key: string, lease?: string): TransactionOperation => ({
  kind: 'put',
  key,
  value: undefined,
  lease,
  keepsLease: false,
});

export const transaction = (...success: TransactionOperation[]): SessionOperation => ({
  kind: 'transaction',
  transaction: { compares: [], success, failure: [] },
});

/** A state with one session, to which a test applies one command after the other. */
export class DrivenState {
  state: KeyValueStateMachine;
  #sequence = 0;

  constructor(stateVersion?: number) {
    this.state = emptyState(stateVersion);
    this.apply({ kind: 'open-session', idOffset: 0 });
  }

  apply(command: Command | Uint8Array) {
    const bytes = command instanceof Uint8Array ? command : encodeCommand(command);
    this.state.check(bytes);
    return this.state.apply((this.state.applied ?? -1) + 1, [bytes])[0]!;
  }

  /** Encodes a write that was checked now. */
  issue(operation: SessionOperation, user = ''): Uint8Array {
    const sequence = (this.#sequence += 1);
    const issuer: Issuer = { fence: this.state.administration.fence, user };
    const session = { clientId: clientId(1), sequence, acknowledgedThrough: Math.max(0, sequence - 10) };
    return Buffer.concat([encodeIssuer(issuer), encodeCommand({ kind: 'store-write', session, operation })]);
  }

  run(operation: SessionOperation) {
    return this.apply(this.issue(operation));
  }

  change(action: AuthChange['action'], given: Partial<AuthChange> = {}) {
    return this.run({ kind: 'change-auth', change: { ...noArguments, ...given, action } });
  }

  /** Continues from a snapshot. */
  reload(): void {
    const next = emptyState();
    const builder = next.builder();
    for (const chunk of this.state.snapshot().chunks()) builder.take(chunk);
    builder.finish();
    builder.install();
    this.state = next;
  }
}
