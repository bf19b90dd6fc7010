import { expireLease, renewLeases, run } from './mvcc/operation.js';
import { bumpedStore } from './mvcc/restore.js';
import { expireLeaseInSlices, runInSlices, type Slicing } from './mvcc/sliced.js';
import { emptyStore, type VersionedStore } from './mvcc/store.js';
import type { Admission } from './mvcc/transaction.js';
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
  StateSnapshot,
} from '../replicated-log/state-machine.js';
import { Listeners } from '../runtime/events.js';
import type { SliceBudget, Sliced } from '../runtime/time-slices.js';
import { CheckpointSchedule } from './checkpoint-schedule.js';
import { commandProblem } from './command-check.js';
import { decodeCommand } from './codec/command.js';
import { digestOf } from './digest.js';
import { Store } from './legacy/store.js';
import { versionedStoreOf } from './legacy/upgrade.js';
import { textHashOf } from './legacy/write-hash.js';
import { usedHistoryLimitBytes } from './limits.js';
import { foundersOf, historyLimitsOf, type KeyValueStateOptions } from './machine-options.js';
import type { Command, Result, Session, StoreCommand, WriteResult } from './operation.js';
import {
  afterFreeing,
  applyLimitsCommand,
  entryBytes,
  exceedsQuota,
  hasAlarm,
  inheritedLimits,
  newLimits,
  usedBytes,
  type ClusterLimits,
  type LimitsCommand,
} from './quota.js';
import { RecentRequests } from './recent-requests.js';
import { Sessions } from './sessions.js';
import { StateBuilder } from './snapshot/builder.js';
import { createSnapshot } from './snapshot/writer.js';
import type { StateStore } from './store.js';
import { decodeUnbounded, spendIfShort, type Decoded, type UnboundedCommand } from './unbounded-commands.js';
import { noSpace, VersionedTexts } from './versioned-texts.js';
import {
  latestVersion,
  stateVersionOf,
  stateVersions,
  UnsupportedVersion,
  type StateVersion,
} from './versions.js';
import { bytesWriteOf, decodeBytesWrite, type BytesWrite } from './codec/write-decoder.js';
import { BytesWriteIdentity, identityOf, storeWriteIdentity, type WriteIdentity } from './write-identity.js';

export type { ApplyObserver, KeyValueStateOptions } from './machine-options.js';

/**
 * The replicated state: store, sessions, membership, limits and state version. Deterministic; changes only by `apply` and by installing a
 * snapshot.
 */
export class KeyValueStateMachine implements StateMachine<Result>, CommandChecker, Snapshotable {
  /** Emits in the turn in which the state has changed: after each applied slot, and after the installation of a snapshot. */
  readonly changed = new Listeners<[]>();
  readonly #options: KeyValueStateOptions;
  readonly #schedule: CheckpointSchedule;
  #store: StateStore;
  #sessions: Sessions;
  #requests = new RecentRequests();
  #version: StateVersion;
  #membership: Membership;
  #limits: ClusterLimits | undefined;
  #applied: Slot | undefined;
  /** While a slot is applied in slices: the state before it, for digests and snapshots (R22). */
  #beforeSlot: StateSnapshot | undefined;

  constructor(options: KeyValueStateOptions) {
    this.#options = options;
    this.#version = stateVersionOf(options.initialStateVersion ?? stateVersions.maximum);
    this.#store = this.#version.hasVersionedStore
      ? new VersionedTexts(emptyStore(historyLimitsOf(this.#options)))
      : new Store();
    this.#schedule = new CheckpointSchedule(options.checkpointIntervalSlots);
    this.#sessions = new Sessions(options.sessionParameters);
    this.#membership = foundersOf(this.#options);
    this.#limits = this.#version.hasLimits ? newLimits : undefined;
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
    return this.#sessions;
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
    return this.#limits;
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
    const { store, sessions, version, membership, limits } = this;
    return digestOf({
      store: store.counters,
      sessions,
      requests: this.#requests,
      version,
      membership,
      limits,
    });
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

  applyInSlices(slot: Slot, commands: readonly Uint8Array[], budget: SliceBudget): SlotWork<Result> {
    const store = this.versions;
    const decoded = commands.map(decodeUnbounded);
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
      const usedBefore = this.#usedWhileFull;
      results.push(command ? yield* this.#runInSlices(command, bytes, on) : this.#run(slot, bytes));
      this.#clearAlarm(usedBefore);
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
    const { sessionParameters, maximumStateVersion = stateVersions.maximum } = this.#options;
    const { sequenceWindow } = sessionParameters;
    const problem = commandProblem(command, { sequenceWindow, maximumStateVersion });
    if (problem !== undefined) throw new Error(`a command cannot be applied: ${problem}`);
  }

  recordedResult(command: Uint8Array): Result | undefined {
    const decoded = decodeCommand(command);
    if (decoded.kind !== 'write' && decoded.kind !== 'store-write') return undefined;
    const identity =
      decoded.kind === 'store-write'
        ? storeWriteIdentity(command)
        : this.#identityOf(bytesWriteOf(decoded.operation));
    const decision = this.#sessions.decideRepeated(decoded.session, identity);
    return decision?.kind === 'duplicate' ? decision.result : decision;
  }

  snapshot(): StateSnapshot {
    if (this.#beforeSlot !== undefined) return this.#beforeSlot;
    return createSnapshot({
      through: this.#applied,
      version: this.#version,
      membership: this.#membership,
      limits: this.#limits,
      sessionParameters: this.#options.sessionParameters,
      store: this.#store.snapshot(),
      sessions: this.#sessions.view(),
      requests: this.#requests.view(),
      chunkLimitFragments: this.#options.chunkLimitFragments,
    });
  }

  builder(): StateBuilder {
    const { sessionParameters } = this.#options;
    return new StateBuilder(sessionParameters, (built) => {
      const { store, sessions, requests, version, membership, through } = built;
      if (this.#applied !== undefined && (through === undefined || through < this.#applied)) {
        throw new Error(`a snapshot through ${through ?? 'nothing'} cannot follow slot ${this.#applied}`);
      }
      this.#store = store;
      this.#sessions = sessions;
      this.#requests = requests;
      this.#version = version;
      this.#membership = version.hasMembership ? membership : foundersOf(this.#options, membership.nextId);
      this.#limits = built.limits;
      this.#applied = through;
      this.#beforeSlot = undefined;
      this.#schedule.reset();
      this.changed.emit();
    });
  }

  /**
   * Makes this the initial state of a new cluster (R11): with its own members, without sessions, limits and alarms, and with the latest state
   * version. The cluster will issue ids that this state has never contained. The change is not in the log.
   * @param revisionBump is added to the revision; unless it is 0, all earlier revisions are compacted
   */
  beginCluster(revisionBump = 0): void {
    const { nextId } = this.#membership;
    this.#sessions = new Sessions(this.#options.sessionParameters);
    this.#setVersion(latestVersion);
    this.#membership = foundersOf(this.#options, nextId);
    if (revisionBump > 0 && this.versions !== undefined)
      this.#store = new VersionedTexts(bumpedStore(this.versions, revisionBump));
    this.#limits = inheritedLimits;
  }

  #runAndClearAlarm(slot: Slot, bytes: Uint8Array, decoded: Command | undefined): Result {
    const usedBefore = this.#usedWhileFull;
    const result = decoded === undefined ? this.#run(slot, bytes) : this.#execute(slot, decoded, bytes);
    this.#clearAlarm(usedBefore);
    return result;
  }

  get #usedWhileFull(): number {
    return this.#limits?.isFull === true ? usedBytes(this.versions) : 0;
  }

  #clearAlarm(usedBefore: number): void {
    if (this.#limits?.isFull !== true) return;
    const used = usedBytes(this.versions);
    if (used < usedBefore) this.#limits = afterFreeing(this.#limits, used);
  }

  /** Raises the alarm if the quota is the cause of a refusal. */
  readonly #admits: Admission = (entries, bytes) => {
    const limits = this.#limits;
    if (limits === undefined) return true;
    if (hasAlarm(limits)) return false;
    if (!exceedsQuota(limits, usedBytes(this.versions) + entries * entryBytes + bytes)) return true;
    this.#limits = { ...limits, isFull: true };
    return false;
  };

  #changeLimits(command: LimitsCommand): Result {
    const { versions, hasShortHistory } = this;
    // A faulty replica that proposes the command before its state version must not stop the others.
    if (this.#limits !== undefined && versions !== undefined) {
      this.#limits = applyLimitsCommand(this.#limits, command, usedBytes(versions));
      if (!hasShortHistory || !this.hasShortHistory) versions.setHistoryLimit(this.#usedHistoryLimitBytes);
    }
    return { kind: 'limits-set' };
  }

  #run(slot: Slot, bytes: Uint8Array): Result {
    const write = decodeBytesWrite(bytes);
    // For a store that holds only text, `decodeCommand` replaces bytes that are not valid UTF-8.
    if (write !== undefined && this.#store.canHold(write)) return this.#write(write.session, write);
    return this.#execute(slot, decodeCommand(bytes), bytes);
  }

  #execute(slot: Slot, command: Command, bytes: Uint8Array): Result {
    const { version, versions } = this;
    switch (command.kind) {
      case 'get':
        return this.#store.get(command);
      case 'write': {
        const requestId = version.hasRequestIds ? command.requestId : undefined;
        return this.#write(command.session, bytesWriteOf(command.operation), requestId);
      }
      case 'open-session': {
        const idOffset = version.hasRandomSessionIds ? command.idOffset : 0;
        return {
          kind: 'session-opened',
          clientId: this.#sessions.open(idOffset, version.expiresUnusedSessionsFirst),
        };
      }
      case 'close-session':
        this.#sessions.close(command.clientId);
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
    }
  }

  #executeOnStore(store: VersionedStore, command: StoreCommand, bytes: Uint8Array): Result {
    switch (command.kind) {
      case 'store-write': {
        const { session, operation, requestId } = command;
        const identity = storeWriteIdentity(bytes);
        const write = (): WriteResult => ({ kind: 'stored', outcome: run(store, operation, this.#admits) });
        store.raiseHistoryLimit(this.#usedHistoryLimitBytes);
        return (
          this.#repeated(session, identity) ??
          this.#record(session, identity, this.#runOnce(requestId, identity, write))
        );
      }
      case 'renew-leases':
        return { kind: 'leases-renewed', ids: renewLeases(store, command.ids) };
      case 'expire-lease':
        return { kind: 'lease-expired', expired: expireLease(store, command.id, command.renewal) };
    }
  }

  /** As `#executeOnStore`. */
  *#runInSlices(command: UnboundedCommand, bytes: Uint8Array, { store, budget }: Slicing): Sliced<Result> {
    if (command.kind === 'expire-lease') {
      const expired = yield* expireLeaseInSlices(store, command.id, command.renewal, budget);
      return { kind: 'lease-expired', expired };
    }
    const { session, operation, requestId } = command;
    const identity = storeWriteIdentity(bytes);
    store.raiseHistoryLimit(this.#usedHistoryLimitBytes);
    const earlier = this.#repeated(session, identity);
    if (earlier !== undefined) return earlier;
    let result = requestId === undefined ? undefined : this.#requests.recorded(requestId, identity);
    result ??= { kind: 'stored', outcome: yield* runInSlices(store, operation, budget, this.#admits) };
    const finished = (): WriteResult => result;
    return this.#record(session, identity, this.#runOnce(requestId, identity, finished));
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
    const identity = this.#identityOf(write);
    const repeated = this.#repeated(session, identity);
    if (repeated !== undefined) return repeated;
    const result = this.#record(
      session,
      identity,
      this.#runOnce(requestId, identity, () =>
        this.#admits(1, write.key.text.length + write.value.text.length) ? store.apply(write) : noSpace,
      ),
    );
    // A request id can have returned the result of an earlier copy.
    if (result.kind !== 'put' || requestId !== undefined || store.versions === undefined) return result;
    return { kind: 'put', revision: store.versions.revision };
  }

  #runOnce(requestId: string | undefined, identity: WriteIdentity, run: () => WriteResult): WriteResult {
    return requestId === undefined ? run() : this.#requests.runOnce(requestId, identity, run);
  }

  /** Begins a write (R8). Returns the recorded result of an earlier copy or a refusal, and undefined if the write is to run. */
  #repeated(session: Session, identity: WriteIdentity): Result | undefined {
    const decision = this.#sessions.beginWrite(session, identity);
    switch (decision.kind) {
      case 'run':
        return undefined;
      case 'refused':
        return decision;
      case 'duplicate':
        return decision.result;
    }
  }

  #record(session: Session, { hash }: WriteIdentity, result: WriteResult): Result {
    this.#sessions.record(session, result, this.#version.recordsWriteHashes ? hash : undefined);
    return result;
  }

  #identityOf(write: BytesWrite): WriteIdentity {
    return this.#version.hashesWritesAsBytes ? new BytesWriteIdentity(write) : identityOf(textHashOf(write));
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
    if (version.hasLimits) this.#limits ??= inheritedLimits;
    this.#version = version;
  }

  get #usedHistoryLimitBytes(): number {
    const { usedHistoryLimitBytes: given, historyLimits } = this.#options;
    const highest = given ?? historyLimits?.historyBytes ?? usedHistoryLimitBytes;
    const set = this.#limits?.historyBytes ?? 0;
    return set > 0 ? Math.min(set, highest) : highest;
  }
}
