import type { Sliced } from '../runtime/time-slices.js';
import { leaseDenial, withAuthChange, type Administration } from './administration.js';
import type { AuthChange } from './auth/changes.js';
import { issuerOf, withoutIssuer } from './codec/issuer.js';
import type { BytesWrite } from './codec/write-decoder.js';
import { untilCompacted } from './mvcc/history.js';
import type { Lease } from './mvcc/leases.js';
import { expireLease, renewLeases, run, unchanged, type StoreOperation } from './mvcc/operation.js';
import { expireLeaseInSlices, runInSlices, type Slicing } from './mvcc/sliced.js';
import type { VersionedStore } from './mvcc/store.js';
import type { Result, Session, StoreCommand, WriteResult } from './operation.js';
import type { QuotaGuard } from './quota-guard.js';
import { withCompaction } from './shards/commands.js';
import { beginEnding } from './shards/leases.js';
import { withExpiry } from './shards/origin.js';
import { readsLostHistory } from './shards/ownership.js';
import type { StateStore } from './store.js';
import type { UnboundedCommand } from './unbounded-commands.js';
import { noSpace } from './versioned-texts.js';
import type { StateVersion } from './versions.js';
import { storeWriteIdentity } from './write-identity.js';
import type { WriteLedger } from './write-ledger.js';

interface WrittenState {
  readonly store: StateStore;
  readonly version: StateVersion;
  readonly administration: Administration;
  readonly usedHistoryLimitBytes: number;
}

/** Applies the writes of clients, and the renewals and expiries of leases. */
export class StoreWrites {
  constructor(
    private readonly state: WrittenState,
    private readonly quota: QuotaGuard,
    private readonly ledger: () => WriteLedger,
    private readonly setAdministration: (next: Administration) => void,
  ) {}

  execute(store: VersionedStore, command: StoreCommand, issued: Uint8Array): Result {
    if (command.kind === 'renew-leases') {
      const refusal = this.state.version.fencesRenewals ? this.ledger().fenced(issued) : undefined;
      return refusal ?? { kind: 'leases-renewed', ids: renewLeases(store, command.ids) };
    }
    if (command.kind === 'expire-lease') {
      const { revision } = store;
      const expired = !this.#defersExpiry(store, command) && expireLease(store, command.id, command.renewal);
      this.setAdministration(withExpiry(this.state.administration, revision, store.revision));
      return { kind: 'lease-expired', expired };
    }
    const { session, operation, requestId } = command;
    const identity = storeWriteIdentity(withoutIssuer(issued));
    const write = (): WriteResult =>
      operation.kind === 'change-auth'
        ? this.#changeAuth(operation.change, store)
        : (this.#denial(issued, operation, store) ??
          this.#overGroups(operation, store) ??
          this.#run(operation, store));
    // A client that compacts expects the history to stay until it does, even if the limit has overtaken this request.
    const keepsHistory = operation.kind === 'compact' && this.state.version.hasLargeStores;
    store.raiseHistoryLimit(keepsHistory ? untilCompacted : this.state.usedHistoryLimitBytes);
    return (
      this.ledger().fenced(issued) ??
      this.ledger().repeated(session, identity) ??
      this.ledger().misplaced(session, identity, operation) ??
      this.ledger().runOnce(session, requestId, identity, write, operation)
    );
  }

  /** As `execute`. */
  *executeInSlices(
    command: UnboundedCommand,
    issued: Uint8Array,
    { store, budget }: Slicing,
  ): Sliced<Result> {
    if (command.kind === 'expire-lease') {
      const { revision } = store;
      const expired =
        !this.#defersExpiry(store, command) &&
        (yield* expireLeaseInSlices(store, command.id, command.renewal, budget));
      this.setAdministration(withExpiry(this.state.administration, revision, store.revision));
      return { kind: 'lease-expired', expired };
    }
    const { session, operation, requestId } = command;
    if (operation.kind === 'change-auth') return this.execute(store, command, issued);
    const identity = storeWriteIdentity(withoutIssuer(issued));
    store.raiseHistoryLimit(this.state.usedHistoryLimitBytes);
    const earlier =
      this.ledger().fenced(issued) ??
      this.ledger().repeated(session, identity) ??
      this.ledger().misplaced(session, identity, operation);
    if (earlier !== undefined) return earlier;
    let result = requestId === undefined ? undefined : this.ledger().requests.recorded(requestId, identity);
    result ??= this.#denial(issued, operation, store) ?? this.#overGroups(operation, store);
    result ??= { kind: 'stored', outcome: yield* runInSlices(store, operation, budget, this.quota.admits) };
    return this.ledger().runOnce(session, requestId, identity, () => result, operation);
  }

  #run(operation: StoreOperation, store: VersionedStore): WriteResult {
    const outcome = run(store, operation, this.quota.admits);
    const { version, administration } = this.state;
    if (
      operation.kind === 'compact' &&
      version.dropsLargeCompactedRevisions &&
      administration.sharding === undefined
    )
      store.dropLargeCompactedRevision();
    return { kind: 'stored', outcome };
  }

  #defersExpiry(store: VersionedStore, { id, renewal }: Pick<Lease, 'id' | 'renewal'>): boolean {
    const { isImporting, sharding } = this.state.administration;
    return isImporting || beginEnding(sharding, store, id, renewal);
  }

  /** Records what other groups must do for an operation. Returns its result if nothing is left to do here. */
  #overGroups(operation: StoreOperation, store: VersionedStore): WriteResult | undefined {
    const { administration } = this.state;
    if (operation.kind === 'compact' && operation.revision <= store.revision)
      this.setAdministration(withCompaction(administration, operation.revision));
    return operation.kind === 'revoke-lease' && beginEnding(administration.sharding, store, operation.id)
      ? { kind: 'stored', outcome: unchanged(store) }
      : undefined;
  }

  #changeAuth(change: AuthChange, { revision }: VersionedStore): WriteResult {
    if (!this.state.version.hasAdministration) return { kind: 'stored', outcome: 'not-available' };
    const next = withAuthChange(this.state.administration, change);
    if (typeof next === 'string') return { kind: 'stored', outcome: next };
    this.setAdministration(next);
    return { kind: 'stored', outcome: { revision, changes: 0, succeeded: [] } };
  }

  write(session: Session, write: BytesWrite, requestId?: string): Result {
    const store = this.state.store;
    const identity = this.ledger().identityOf(write);
    const repeated =
      this.ledger().repeated(session, identity) ?? this.ledger().misplaced(session, identity, write.key.text);
    if (repeated !== undefined) return repeated;
    const bytes = write.key.text.length + write.value.text.length;
    const apply = (): WriteResult => (this.quota.admits(1, bytes) ? store.apply(write) : noSpace);
    const result = this.ledger().runOnce(session, requestId, identity, apply, write.key.text);
    // A request id can have returned the result of an earlier copy.
    if (result.kind !== 'put' || requestId !== undefined || store.versions === undefined) return result;
    return { kind: 'put', revision: store.versions.revision };
  }

  #denial(issued: Uint8Array, operation: StoreOperation, store: VersionedStore): WriteResult | undefined {
    const { administration } = this.state;
    if (operation.kind === 'transaction' && readsLostHistory(administration.sharding, operation.transaction))
      return { kind: 'stored', outcome: 'revision-compacted' };
    return leaseDenial(administration, issuerOf(issued), operation, store, this.state.version);
  }
}
