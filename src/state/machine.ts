import { expireLease, renewLeases, run } from './mvcc/operation.js';
import { untilCompacted } from './mvcc/history.js';
import { expireLeaseInSlices, runInSlices, type Slicing } from './mvcc/sliced.js';
import { emptyStore, type VersionedStore } from './mvcc/store.js';
import type { Slot } from '../replicated-log/ids.js';
import {
  applyMemberCommand,
  changeDistanceSlots,
  epochOfSlot,
  type Epoch,
  type MemberCommand,
  type MemberResult,
  type Membership,
} from '../replicated-log/membership.js';
import type {
  CommandChecker,
  SlotWork,
  Snapshotable,
  StateMachine,
} from '../replicated-log/state-machine.js';
import { Listeners } from '../runtime/events.js';
import type { SliceBudget, Sliced } from '../runtime/time-slices.js';
import {
  initialAdministration,
  leaseDenial,
  withAuthChange,
  type Administration,
  type Login,
} from './administration.js';
import type { AuthChange } from './auth/changes.js';
import { CheckpointSchedule } from './checkpoint-schedule.js';
import { checkCommand } from './command-check.js';
import { decodeCommand } from './codec/command.js';
import { issuerOf, withoutIssuer } from './codec/issuer.js';
import { digestOf } from './digest.js';
import { applyImportStep, type ImportStep } from './import-steps.js';
import { Store } from './legacy/store.js';
import { versionedStoreOf } from './legacy/upgrade.js';
import {
  foundersOf,
  historyLimitsOf,
  usedHistoryLimitOf,
  type KeyValueStateOptions,
} from './machine-options.js';
import type { Command, Result, Session, StoreCommand, WriteResult } from './operation.js';
import {
  applyLimitsCommand,
  inheritedLimits,
  newLimits,
  usedBytes,
  type ClusterLimits,
  type LimitsCommand,
} from './quota.js';
import { QuotaGuard } from './quota-guard.js';
import { Sessions } from './sessions.js';
import { prefetchSlot } from './slot-prefetch.js';
import { StateBuilder, type BuiltState, type NewSink } from './snapshot/builder.js';
import { createSnapshot, type ViewSnapshot } from './snapshot/writer.js';
import type { StateStore } from './store.js';
import { decodeSlot, spendIfShort, type Decoded, type UnboundedCommand } from './unbounded-commands.js';
import { noSpace, VersionedTexts } from './versioned-texts.js';
import {
  latestVersion,
  stateVersionOf,
  stateVersions,
  UnsupportedVersion,
  type StateVersion,
} from './versions.js';
import { bytesWriteOf, decodeBytesWrite, type BytesWrite } from './codec/write-decoder.js';
import { storeWriteIdentity } from './write-identity.js';
import { WriteLedger } from './write-ledger.js';

export type { ApplyObserver, KeyValueStateOptions } from './machine-options.js';

/**
 * The replicated state: store, sessions, membership, limits, users and state version. Deterministic; changes only by `apply` and by installing a
 * snapshot.
 */
export class KeyValueStateMachine implements StateMachine<Result>, CommandChecker, Snapshotable {
  /** Emits in the turn in which the state has changed: after each applied slot, and after the installation of a snapshot. */
  readonly changed = new Listeners<[]>();
  readonly loggedIn = new Listeners<[Login]>();
  isCongested?: () => boolean;
  readonly #quota = new QuotaGuard(this);
  readonly #options: KeyValueStateOptions;
  readonly #schedule: CheckpointSchedule;
  #store: StateStore;
  #ledger: WriteLedger;
  #version: StateVersion;
  #membership: Membership;
  #administration = initialAdministration;
  #applied: Slot | undefined;
  /** While a slot is applied in slices: the state before it, for digests and snapshots (R22). */
  #beforeSlot: ViewSnapshot | undefined;

  constructor(options: KeyValueStateOptions) {
    this.#options = options;
    this.#version = stateVersionOf(options.initialStateVersion ?? stateVersions.maximum);
    this.#store = this.#version.hasVersionedStore
      ? new VersionedTexts(emptyStore(historyLimitsOf(this.#options)))
      : new Store();
    this.#schedule = new CheckpointSchedule(options.checkpointIntervalSlots);
    this.#ledger = new WriteLedger(this, new Sessions(options.sessionParameters));
    this.#membership = foundersOf(this.#options);
    this.#quota.limits = this.#version.hasLimits ? newLimits : undefined;
  }

  get store(): StateStore {
    return this.#store;
  }

  /** The versioned store; undefined before state version 4. A snapshot or a new state version can replace it. */
  get versions(): VersionedStore | undefined {
    return this.#store.versions;
  }

  /** Whether no command has lengthened the history yet; see `usedHistoryLimitBytes`. */
  get hasShortHistory(): boolean {
    return (this.versions?.limits.historyBytes ?? 0) < this.#usedHistoryLimitBytes;
  }

  /** The short history of a store that only `KVService` uses does not count: it is cheap to copy. */
  get historyBytes(): number {
    return this.hasShortHistory ? 0 : (this.versions?.historyBytes ?? 0);
  }

  get sessions(): Sessions {
    return this.#ledger.sessions;
  }

  get stateVersion(): number {
    return this.#version.number;
  }

  /** The rules of the active state version. */
  get version(): StateVersion {
    return this.#version;
  }

  /** Changes from state version 5 on. */
  get membership(): Membership {
    return this.#membership;
  }

  /** Undefined before state version 6. */
  get limits(): ClusterLimits | undefined {
    return this.#quota.limits;
  }

  get administration(): Administration {
    return this.#administration;
  }

  get isBetweenSlots(): boolean {
    return this.#beforeSlot === undefined;
  }

  /** The last slot applied or covered by an installed snapshot. */
  get applied(): Slot | undefined {
    return this.#applied;
  }

  /** Returns the epoch that decides `slot`; undefined if a command that is not applied yet can change it (R17). */
  epochAt(slot: Slot): Epoch | undefined {
    const { changeDistanceSlots: distance = changeDistanceSlots } = this.#options;
    return slot <= (this.#applied ?? -1) + distance ? epochOfSlot(this.#membership, slot) : undefined;
  }

  /** Covers store, sessions, requests, counters, membership, limits and state version (R13). */
  digest(): Uint8Array {
    if (this.#beforeSlot !== undefined) return this.#beforeSlot.digest;
    const { version, membership, limits, administration } = this;
    const [store, { sessions, requests }] = [this.#store.counters, this.#ledger];
    return digestOf({ store, sessions, requests, version, membership, limits, administration });
  }

  /**
   * @throws UnknownCommand, UnsupportedVersion: the replica must stop, because skipping the command would make it
   * diverge
   */
  apply(slot: Slot, commands: readonly Uint8Array[], decoded: Decoded = []): Result[] {
    this.#beginSlot(slot);
    this.#applied = slot;
    const results = commands.map((bytes, index) => this.#runAndClearAlarm(slot, bytes, decoded[index]));
    return this.#endSlot(slot, commands, results);
  }

  prefetch(commands: readonly Uint8Array[]): Promise<unknown> | undefined {
    return prefetchSlot(this.versions, commands);
  }

  applyInSlices(slot: Slot, commands: readonly Uint8Array[], budget: SliceBudget): SlotWork<Result> {
    const store = this.versions;
    const decoded = decodeSlot(commands);
    if (store === undefined || spendIfShort(store, decoded, budget))
      return this.apply(slot, commands, decoded);
    return this.#applyLong(slot, commands, decoded, { store, budget });
  }

  *#applyLong(slot: Slot, commands: readonly Uint8Array[], decoded: Decoded, on: Slicing): Sliced<Result[]> {
    this.#beginSlot(slot);
    this.#beforeSlot = this.snapshot();
    const results: Result[] = [];
    for (const [index, bytes] of commands.entries()) {
      const command = decoded[index];
      const usedBefore = this.#quota.usedWhileFull;
      // An import can replace the store within a slot.
      const slicing = { ...on, store: this.versions ?? on.store };
      results.push(command ? yield* this.#runInSlices(command, bytes, slicing) : this.#run(slot, bytes));
      this.#quota.clearAlarm(usedBefore);
    }
    this.#beforeSlot = undefined;
    this.#applied = slot;
    return this.#endSlot(slot, commands, results);
  }

  #beginSlot(slot: Slot): void {
    const expected = (this.#applied ?? -1) + 1;
    if (slot !== expected) throw new Error(`cannot apply slot ${slot}; ${expected} is next`);
    this.#options.observer?.onApplyStart(slot);
  }

  #endSlot(slot: Slot, commands: readonly Uint8Array[], results: Result[]): Result[] {
    this.versions?.sweep();
    this.#options.onApply?.(slot, commands, results);
    this.changed.emit();
    if (this.#schedule.isDueAfter(slot, commands)) this.#options.onCheckpoint?.(slot, this.digest());
    this.#options.observer?.onApplyEnd(commands.length);
    return results;
  }

  check(command: Uint8Array): void {
    checkCommand(command, this.#options);
  }

  recordedResult(command: Uint8Array): Result | undefined {
    return this.#ledger.recordedResult(command);
  }

  snapshot(): ViewSnapshot {
    if (this.#beforeSlot !== undefined) return this.#beforeSlot;
    return createSnapshot({
      through: this.#applied,
      version: this.#version,
      membership: this.#membership,
      limits: this.#quota.limits,
      administration: this.#administration,
      sessionParameters: this.#options.sessionParameters,
      store: this.#store.snapshot(),
      sessions: this.#ledger.sessions.view(),
      requests: this.#ledger.requests.view(),
      chunkLimitFragments: this.#options.chunkLimitFragments,
    });
  }

  builder(newSink?: NewSink): StateBuilder {
    return new StateBuilder(this.#options.sessionParameters, (built) => this.#install(built), newSink);
  }

  #install(built: BuiltState): void {
    const { store, sessions, requests, version, membership, through } = built;
    if (this.#applied !== undefined && (through === undefined || through < this.#applied)) {
      throw new Error(`a snapshot through ${through ?? 'nothing'} cannot follow slot ${this.#applied}`);
    }
    this.#store = store;
    this.#ledger = new WriteLedger(this, sessions, requests);
    this.#administration = built.administration;
    this.#version = version;
    this.#membership = version.hasMembership ? membership : foundersOf(this.#options, membership.nextId);
    this.#quota.limits = built.limits;
    this.#applied = through;
    this.#beforeSlot = undefined;
    this.#schedule.reset();
    this.changed.emit();
  }

  /**
   * Makes this the initial state of a new cluster (R11): with its own members, without sessions, limits and alarms, and with the latest state
   * version. The cluster will issue ids that this state has never contained. The change is not in the log.
   * @param revisionBump is added to the revision; unless it is 0, all earlier revisions are compacted
   */
  beginCluster(revisionBump = 0): void {
    const { nextId } = this.#membership;
    this.#ledger = new WriteLedger(
      this,
      new Sessions(this.#options.sessionParameters),
      this.#ledger.requests,
    );
    this.#setVersion(latestVersion);
    this.#membership = foundersOf(this.#options, nextId);
    if (revisionBump > 0) this.versions?.bump(revisionBump);
    this.#quota.limits = inheritedLimits;
  }

  #runAndClearAlarm(slot: Slot, issued: Uint8Array, decoded: Command | undefined): Result {
    const usedBefore = this.#quota.usedWhileFull;
    const result = this.#run(slot, issued, decoded);
    this.#quota.clearAlarm(usedBefore);
    return result;
  }

  #changeLimits(command: LimitsCommand): Result {
    const { versions, hasShortHistory } = this;
    // A faulty replica that proposes the command before its state version must not stop the others.
    if (this.#quota.limits !== undefined && versions !== undefined) {
      this.#quota.limits = applyLimitsCommand(this.#quota.limits, command, usedBytes(versions));
      if (!hasShortHistory || !this.hasShortHistory) versions.setHistoryLimit(this.#usedHistoryLimitBytes);
    }
    return { kind: 'limits-set' };
  }

  #run(slot: Slot, issued: Uint8Array, decoded?: Command): Result {
    const bytes = withoutIssuer(issued);
    const write = decoded === undefined ? decodeBytesWrite(bytes) : undefined;
    // For a store that holds only text, `decodeCommand` replaces bytes that are not valid UTF-8.
    if (write !== undefined && this.#store.canHold(write))
      return this.#ledger.fenced(issued) ?? this.#write(write.session, write);
    return this.#execute(slot, decoded ?? decodeCommand(bytes), issued);
  }

  #execute(slot: Slot, command: Command, bytes: Uint8Array): Result {
    const { version, versions } = this;
    switch (command.kind) {
      case 'get':
        return this.#store.get(command);
      case 'write': {
        const requestId = version.hasRequestIds ? command.requestId : undefined;
        return (
          this.#ledger.fenced(bytes) ??
          this.#write(command.session, bytesWriteOf(command.operation), requestId)
        );
      }
      case 'open-session': {
        const idOffset = version.hasRandomSessionIds ? command.idOffset : 0;
        return {
          kind: 'session-opened',
          clientId: this.#ledger.sessions.open(idOffset, version.expiresUnusedSessionsFirst),
        };
      }
      case 'close-session':
        this.#ledger.sessions.close(command.clientId);
        return { kind: 'session-closed' };
      case 'raise-version':
        return this.#raiseVersion(command.stateVersion);
      case 'store-write':
      case 'renew-leases':
      case 'expire-lease':
        // Only a faulty replica proposes them before this version. None of its messages may stop the others.
        return versions === undefined
          ? { kind: 'stored', outcome: 'not-available' }
          : this.#executeOnStore(versions, command, bytes);
      case 'register':
      case 'announce':
      case 'set-member-policy':
      case 'change-members':
      case 'settle-members':
        return this.#changeMembership(slot, command);
      case 'set-limits':
      case 'set-alarm':
        return this.#changeLimits(command);
      case 'log-in':
        this.loggedIn.emit(command);
        return { kind: 'administered' };
      case 'import':
        return this.#import(command);
    }
  }

  #executeOnStore(store: VersionedStore, command: StoreCommand, issued: Uint8Array): Result {
    if (command.kind === 'renew-leases')
      return { kind: 'leases-renewed', ids: renewLeases(store, command.ids) };
    if (command.kind === 'expire-lease') {
      const expired = !this.#administration.isImporting && expireLease(store, command.id, command.renewal);
      return { kind: 'lease-expired', expired };
    }
    const { session, operation, requestId } = command;
    const identity = storeWriteIdentity(withoutIssuer(issued));
    const write = (): WriteResult =>
      operation.kind === 'change-auth'
        ? this.#changeAuth(operation.change, store)
        : (leaseDenial(this.#administration, issuerOf(issued), operation, store) ?? {
            kind: 'stored',
            outcome: run(store, operation, this.#quota.admits),
          });
    // A client that compacts expects the history to stay until it does, even if the limit has overtaken this request.
    const keepsHistory = operation.kind === 'compact' && this.#version.hasLargeStores;
    store.raiseHistoryLimit(keepsHistory ? untilCompacted : this.#usedHistoryLimitBytes);
    return (
      this.#ledger.fenced(issued) ??
      this.#ledger.repeated(session, identity) ??
      this.#ledger.runOnce(session, requestId, identity, write)
    );
  }

  /** As `#executeOnStore`. */
  *#runInSlices(command: UnboundedCommand, issued: Uint8Array, { store, budget }: Slicing): Sliced<Result> {
    if (command.kind === 'expire-lease') {
      const expired =
        !this.#administration.isImporting &&
        (yield* expireLeaseInSlices(store, command.id, command.renewal, budget));
      return { kind: 'lease-expired', expired };
    }
    const { session, operation, requestId } = command;
    if (operation.kind === 'change-auth') return this.#executeOnStore(store, command, issued);
    const identity = storeWriteIdentity(withoutIssuer(issued));
    store.raiseHistoryLimit(this.#usedHistoryLimitBytes);
    const earlier = this.#ledger.fenced(issued) ?? this.#ledger.repeated(session, identity);
    if (earlier !== undefined) return earlier;
    let result = requestId === undefined ? undefined : this.#ledger.requests.recorded(requestId, identity);
    result ??= leaseDenial(this.#administration, issuerOf(issued), operation, store);
    result ??= { kind: 'stored', outcome: yield* runInSlices(store, operation, budget, this.#quota.admits) };
    return this.#ledger.runOnce(session, requestId, identity, () => result);
  }

  #changeAuth(change: AuthChange, { revision }: VersionedStore): WriteResult {
    if (!this.#version.hasAdministration) return { kind: 'stored', outcome: 'not-available' };
    const next = withAuthChange(this.#administration, change);
    if (typeof next === 'string') return { kind: 'stored', outcome: next };
    this.#administration = next;
    return { kind: 'stored', outcome: { revision, changes: 0, succeeded: [] } };
  }

  #import(step: ImportStep): Result {
    const { administration, versions: store, version, limits } = this;
    if (!version.hasAdministration || !store) return { kind: 'administered', problem: 'not available' };
    const next = applyImportStep({ administration, store }, step, limits);
    if (typeof next === 'string') return { kind: 'administered', problem: next };
    this.#administration = next.administration;
    if (next.store !== store) this.#store = new VersionedTexts(next.store);
    next.store.raiseHistoryLimit(this.#usedHistoryLimitBytes);
    return { kind: 'administered' };
  }

  #changeMembership(slot: Slot, command: MemberCommand): MemberResult {
    // As above, a faulty replica must not stop the others.
    if (!this.#version.hasMembership) return { kind: 'members-refused', refusal: 'not-available' };
    const distance = this.#options.changeDistanceSlots;
    const { membership, result } = applyMemberCommand(this.#membership, slot, command, distance);
    this.#membership = membership;
    return result;
  }

  #write(session: Session, write: BytesWrite, requestId?: string): Result {
    const store = this.#store;
    const identity = this.#ledger.identityOf(write);
    const repeated = this.#ledger.repeated(session, identity);
    if (repeated !== undefined) return repeated;
    const bytes = write.key.text.length + write.value.text.length;
    const apply = (): WriteResult => (this.#quota.admits(1, bytes) ? store.apply(write) : noSpace);
    const result = this.#ledger.runOnce(session, requestId, identity, apply);
    // A request id can have returned the result of an earlier copy.
    if (result.kind !== 'put' || requestId !== undefined || store.versions === undefined) return result;
    return { kind: 'put', revision: store.versions.revision };
  }

  #raiseVersion(number: number): Result {
    const { maximumStateVersion = stateVersions.maximum } = this.#options;
    if (number > maximumStateVersion) throw new UnsupportedVersion(number, maximumStateVersion);
    this.#setVersion(stateVersionOf(Math.max(this.stateVersion, number)));
    return { kind: 'version-raised', stateVersion: this.stateVersion };
  }

  #setVersion(version: StateVersion): void {
    if (version.hasVersionedStore && !this.#version.hasVersionedStore)
      this.#store = versionedStoreOf(this.#store, historyLimitsOf(this.#options));
    if (version.hasMembership && !this.#version.hasMembership) this.#membership = foundersOf(this.#options);
    if (version.hasLimits) this.#quota.limits ??= inheritedLimits;
    this.#version = version;
  }

  get #usedHistoryLimitBytes(): number {
    return usedHistoryLimitOf(this.#options, this.limits?.historyBytes ?? 0);
  }
}
