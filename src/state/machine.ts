import type { HistoryLimits } from './mvcc/history.js';
import { expireLease, renewLeases, run } from './mvcc/operation.js';
import { emptyStore, type VersionedStore } from './mvcc/store.js';
import type { Slot } from '../replicated-log/ids.js';
import {
  applyMemberCommand,
  changeDistanceSlots,
  epochOfSlot,
  foundedBy,
  type Epoch,
  type MemberCommand,
  type MemberResult,
  type Membership,
} from '../replicated-log/membership.js';
import type { Member } from '../replicated-log/peer-registry.js';
import type {
  CommandChecker,
  Snapshotable,
  StateMachine,
  StateSnapshot,
} from '../replicated-log/state-machine.js';
import { Listeners } from '../runtime/events.js';
import { commandProblem } from './command-check.js';
import { decodeCommand } from './codec/command.js';
import { digestOf, type DigestedState } from './digest.js';
import { hashText, type HashedText } from './hashed-text.js';
import {
  initialHistoryLimits,
  membershipSince,
  stateVersions,
  usedHistoryLimitBytes,
  versionedStoreSince,
  type SessionParameters,
} from './limits.js';
import type { Command, Result, Session, StoreCommand, WriteOperation, WriteResult } from './operation.js';
import { RecentRequests } from './recent-requests.js';
import { Sessions } from './sessions.js';
import { StateBuilder } from './snapshot/builder.js';
import { createSnapshot } from './snapshot/writer.js';
import { Store } from './legacy/store.js';
import { versionedStoreOf } from './legacy/upgrade.js';
import { VersionedTexts } from './versioned-texts.js';
import {
  bytesWriteOf,
  decodeBytesWrite,
  decodeWrite,
  type BytesWrite,
  type HashedWrite,
} from './codec/write-decoder.js';
import {
  BytesWriteIdentity,
  storeWriteIdentity,
  writeIdentity,
  type WriteIdentity,
} from './write-identity.js';
import type { LogObserver } from '../replicated-log/observer.js';

/** Interval at which the replicas compare their digests (R13). */
const defaultCheckpointIntervalSlots = 1024;
/** A checkpoint is also due after a window of this many slots */
const windowSlots = 64;
/** if its commands have at least this many bytes. */
const windowBytes = 4 * 1024 * 1024;

/**
 * Decides after which slots a checkpoint is due: at multiples of the interval (R13), and earlier if the log grows fast,
 * because truncation happens at checkpoints and must bound the log in bytes. Depends only on the log, so all replicas
 * agree. A replica that starts within a window can miss the checkpoint at the end of that window.
 */
export class CheckpointSchedule {
  readonly #intervalSlots: number;
  #bytes = 0;

  constructor(intervalSlots = defaultCheckpointIntervalSlots) {
    this.#intervalSlots = intervalSlots;
  }

  /** Must be called for every slot in order. */
  isDueAfter(slot: Slot, commands: readonly Uint8Array[]): boolean {
    this.#bytes += commands.reduce((sum, { length }) => sum + length, 0);
    const isFull = this.#bytes >= windowBytes;
    if (slot % windowSlots === 0) this.#bytes = 0;
    return slot > 0 && (slot % this.#intervalSlots === 0 || (slot % windowSlots === 0 && isFull));
  }

  /** Called after the installation of a snapshot. */
  reset(): void {
    this.#bytes = 0;
  }
}

/** A RaiseVersion to a version that this software cannot apply (R14). */
export class UnsupportedVersion extends Error {
  constructor(version: number, maximum: number) {
    super(`the log asks for state version ${version}; this software applies up to ${maximum}`);
    this.name = 'UnsupportedVersion';
  }
}

/** Called after each applied slot with its commands and results. Used by the simulator. */
export type ApplyObserver = (slot: Slot, commands: readonly Uint8Array[], results: readonly Result[]) => void;

export interface KeyValueStateOptions {
  readonly sessionParameters: SessionParameters;
  /** Before the first command; default: the latest. */
  readonly initialStateVersion?: number;
  /** For tests: the latest version that earlier software applies. */
  readonly maximumStateVersion?: number;
  /** For tests: smaller limits of the history, the same on all replicas. They also apply once the versioned store is used. */
  readonly historyLimits?: HistoryLimits;
  /** The voters of a new cluster, the same on all replicas; default: none, for engines that do not vote. */
  readonly members?: readonly Member[];
  /** For tests: a shorter distance from a change of the members to its first slot, the same on all replicas. */
  readonly changeDistanceSlots?: number;
  /** For tests: fewer fragments in each chunk of a snapshot, so that a small state has several. */
  readonly chunkLimitFragments?: number | undefined;
  /** Called at each checkpoint with the digest after `slot`. */
  readonly onCheckpoint?: (slot: Slot, digest: Uint8Array) => void;
  readonly checkpointIntervalSlots?: number;
  readonly onApply?: ApplyObserver;
  readonly observer?: LogObserver | undefined;
}

/**
 * The replicated state: store, sessions, membership and state version. Deterministic; changes only by `apply` and by installing a
 * snapshot.
 */
export class KeyValueStateMachine implements StateMachine<Result>, CommandChecker, Snapshotable {
  /** Emits in the turn in which the state has changed: after each applied slot, and after the installation of a snapshot. */
  readonly changed = new Listeners<[]>();
  readonly #options: KeyValueStateOptions;
  readonly #schedule: CheckpointSchedule;
  /** A `Store` up to state version 3. */
  #store: Store | VersionedTexts;
  #sessions: Sessions;
  #requests = new RecentRequests();
  #stateVersion: number;
  #membership: Membership;
  #applied: Slot | undefined;

  constructor(options: KeyValueStateOptions) {
    this.#options = options;
    this.#stateVersion = options.initialStateVersion ?? stateVersions.maximum;
    this.#store =
      this.#stateVersion >= versionedStoreSince
        ? new VersionedTexts(emptyStore(this.#historyLimits))
        : new Store();
    this.#schedule = new CheckpointSchedule(options.checkpointIntervalSlots);
    this.#sessions = new Sessions(options.sessionParameters);
    this.#membership = this.#founders();
  }

  get store(): Store | VersionedTexts {
    return this.#store;
  }

  /** The versioned store; undefined before state version 4. A snapshot or a new state version can replace it. */
  get versions(): VersionedStore | undefined {
    return this.#store instanceof VersionedTexts ? this.#store.versions : undefined;
  }

  /** The short history of a store that only `KVService` uses does not count: it is cheap to copy. */
  get historyBytes(): number {
    if (!(this.#store instanceof VersionedTexts)) return 0;
    const { limits, historyBytes } = this.#store.versions;
    return limits.historyBytes < usedHistoryLimitBytes ? 0 : historyBytes;
  }

  get sessions(): Sessions {
    return this.#sessions;
  }

  get stateVersion(): number {
    return this.#stateVersion;
  }

  /** Changes from state version 5 on. */
  get membership(): Membership {
    return this.#membership;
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

  /** Covers store, sessions, requests, counters, membership and state version (R13). */
  digest(): Uint8Array {
    const { sessions, stateVersion, membership } = this;
    const store = this.#digestedStore;
    return digestOf({ store, sessions, requests: this.#requests, stateVersion, membership });
  }

  /**
   * @throws UnknownCommand, UnsupportedVersion: the replica must stop, because skipping the command would make it
   * diverge
   */
  apply(slot: Slot, commands: readonly Uint8Array[]): Result[] {
    const expected = (this.#applied ?? -1) + 1;
    if (slot !== expected) throw new Error(`cannot apply slot ${slot}; ${expected} is next`);
    this.#applied = slot;
    this.#options.observer?.onApplyStart(slot);
    const results = commands.map((command) => this.#run(slot, command));
    if (this.#store instanceof VersionedTexts) this.#store.versions.sweep();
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
      decoded.kind === 'store-write' ? storeWriteIdentity(command) : this.#identityOf(decoded.operation);
    const decision = this.#sessions.decideRepeated(decoded.session, identity);
    return decision?.kind === 'duplicate' ? decision.result : decision;
  }

  snapshot(): StateSnapshot {
    return createSnapshot({
      through: this.#applied,
      stateVersion: this.#stateVersion,
      membership: this.#membership,
      sessionParameters: this.#options.sessionParameters,
      store: this.#store instanceof VersionedTexts ? this.#store.versions.view() : this.#store.view(),
      sessions: this.#sessions.view(),
      requests: this.#requests.view(),
      chunkLimitFragments: this.#options.chunkLimitFragments,
    });
  }

  builder(): StateBuilder {
    const { sessionParameters } = this.#options;
    return new StateBuilder(sessionParameters, (built) => {
      const { store, sessions, requests, stateVersion, membership, through } = built;
      if (this.#applied !== undefined && (through === undefined || through < this.#applied)) {
        throw new Error(`a snapshot through ${through ?? 'nothing'} cannot follow slot ${this.#applied}`);
      }
      this.#store = store;
      this.#sessions = sessions;
      this.#requests = requests;
      this.#stateVersion = stateVersion;
      this.#membership = stateVersion < membershipSince ? this.#founders(membership.nextId) : membership;
      this.#applied = through;
      this.#schedule.reset();
      this.changed.emit();
    });
  }

  /**
   * Makes this the initial state of a new cluster (R11): with its own members, without sessions, and with the latest state
   * version. The cluster will issue ids that this state has never contained. The change is not in the log.
   */
  beginCluster(): void {
    const { nextId } = this.#membership;
    this.#sessions = new Sessions(this.#options.sessionParameters);
    this.#setVersion(stateVersions.maximum);
    this.#membership = this.#founders(nextId);
  }

  #run(slot: Slot, bytes: Uint8Array): Result {
    const store = this.#store;
    if (store instanceof VersionedTexts) {
      const decoded = decodeBytesWrite(bytes);
      if (decoded !== undefined) return this.#writeBytes(store, decoded.session, decoded);
    } else {
      const decoded = decodeWrite(bytes);
      if (decoded !== undefined) return this.#writeText(store, decoded);
    }
    return this.#execute(slot, decodeCommand(bytes), bytes);
  }

  #execute(slot: Slot, command: Command, bytes: Uint8Array): Result {
    const store = this.#store;
    switch (command.kind) {
      case 'get':
        return store.get(command);
      case 'write': {
        const { session, operation, requestId } = command;
        return store instanceof VersionedTexts
          ? this.#writeBytes(store, session, bytesWriteOf(operation), requestId)
          : this.#writeText(store, { session, operation, value: hashText(operation.value) });
      }
      case 'open-session':
        return {
          kind: 'session-opened',
          clientId: this.#sessions.open(
            this.#stateVersion > 1 ? command.idOffset : 0,
            this.#stateVersion >= versionedStoreSince,
          ),
        };
      case 'close-session':
        this.#sessions.close(command.clientId);
        return { kind: 'session-closed' };
      case 'raise-version':
        return this.#raiseVersion(command.stateVersion);
      case 'store-write':
      case 'renew-leases':
      case 'expire-lease':
        // Only a faulty replica proposes them before this version. None of its messages may stop the others.
        return !(store instanceof VersionedTexts)
          ? { kind: 'stored', outcome: 'not-available' }
          : this.#executeOnStore(store.versions, command, bytes);
      case 'register':
      case 'announce':
      case 'set-member-policy':
      case 'change-members':
      case 'settle-members':
        return this.#changeMembership(slot, command);
    }
  }

  #executeOnStore(store: VersionedStore, command: StoreCommand, bytes: Uint8Array): Result {
    switch (command.kind) {
      case 'store-write': {
        const { session, operation, requestId } = command;
        const identity = storeWriteIdentity(bytes);
        const write = (): WriteResult => ({ kind: 'stored', outcome: run(store, operation) });
        if (this.#options.historyLimits === undefined) store.raiseHistoryLimit(usedHistoryLimitBytes);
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

  #changeMembership(slot: Slot, command: MemberCommand): MemberResult {
    // As above, a faulty replica must not stop the others.
    if (this.#stateVersion < membershipSince) return { kind: 'members-refused', refusal: 'not-available' };
    const distance = this.#options.changeDistanceSlots;
    const { membership, result } = applyMemberCommand(this.#membership, slot, command, distance);
    this.#membership = membership;
    return result;
  }

  #writeBytes(store: VersionedTexts, session: Session, write: BytesWrite, requestId?: string): Result {
    const identity = new BytesWriteIdentity(write);
    const repeated = this.#repeated(session, identity);
    if (repeated !== undefined) return repeated;
    const result = this.#record(
      session,
      identity,
      this.#runOnce(requestId, identity, () => store.write(write)),
    );
    // A request id can have returned the result of an earlier copy.
    if (result.kind !== 'put' || requestId !== undefined) return result;
    return { kind: 'put', revision: store.versions.revision };
  }

  #runOnce(requestId: string | undefined, identity: WriteIdentity, run: () => WriteResult): WriteResult {
    return requestId === undefined ? run() : this.#requests.runOnce(requestId, identity, run);
  }

  #writeText(store: Store, { session, operation, value }: HashedWrite): Result {
    const identity = this.#identityOf(operation, value);
    const repeated = this.#repeated(session, identity);
    if (repeated !== undefined) return repeated;
    // PutHash returns the previous value, whose hash the store has already.
    const text = operation.kind === 'put-hash' ? store.valueOf(operation.key) : undefined;
    return this.#record(session, identity, store.write(operation, value), text);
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

  #record(session: Session, { hash }: WriteIdentity, result: WriteResult, text?: HashedText): Result {
    this.#sessions.record(session, result, this.#stateVersion > 1 ? hash : undefined, text);
    return result;
  }

  #identityOf(operation: WriteOperation, value?: HashedText): WriteIdentity {
    return this.#stateVersion > 2
      ? new BytesWriteIdentity(bytesWriteOf(operation))
      : writeIdentity(operation, value ?? hashText(operation.value));
  }

  #raiseVersion(version: number): Result {
    const { maximumStateVersion = stateVersions.maximum } = this.#options;
    if (version > maximumStateVersion) throw new UnsupportedVersion(version, maximumStateVersion);
    this.#setVersion(Math.max(this.#stateVersion, version));
    return { kind: 'version-raised', stateVersion: this.#stateVersion };
  }

  #setVersion(version: number): void {
    if (version >= versionedStoreSince && this.#store instanceof Store)
      this.#store = versionedStoreOf(this.#store, this.#historyLimits);
    if (version >= membershipSince && this.#stateVersion < membershipSince)
      this.#membership = this.#founders();
    this.#stateVersion = version;
  }

  #founders(nextId?: number): Membership {
    const { members = [] } = this.#options;
    return foundedBy(
      members.map(({ id }) => id),
      nextId,
    );
  }

  get #digestedStore(): DigestedState['store'] {
    return this.#store instanceof VersionedTexts ? this.#store.versions : this.#store;
  }

  get #historyLimits(): HistoryLimits {
    return this.#options.historyLimits ?? initialHistoryLimits;
  }
}
