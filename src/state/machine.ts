import type { Slicing } from './mvcc/sliced.js';
import { emptyStore, type VersionedStore } from './mvcc/store.js';
import type { Slot } from '../replicated-log/ids.js';
import {
  applyMemberCommand,
  changeDistanceSlots,
  epochOfSlot,
  type Epoch,
  withoutUrls,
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
import { initialAdministration, type Administration, type Login } from './administration.js';
import { CheckpointSchedule } from './checkpoint-schedule.js';
import { checkCommand } from './command-check.js';
import { decodeCommand } from './codec/command.js';
import { withoutIssuer } from './codec/issuer.js';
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
import type { Command, GetOperation, Result } from './operation.js';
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
import type { RecentRequests } from './recent-requests.js';
import { applyShardCommand, configureStore, noResult, notUpgraded } from './shards/commands.js';
import type { ShardCommand } from './shards/messages.js';
import { withOrigin } from './shards/origin.js';
import { notHere, servesKey } from './shards/ownership.js';
import { StoreWrites } from './store-writes.js';
import { prefetchSlot } from './slot-prefetch.js';
import { StateBuilder, type BuiltState, type NewSink } from './snapshot/builder.js';
import { createSnapshot, type ViewSnapshot } from './snapshot/writer.js';
import type { StateStore } from './store.js';
import { decodeSlot, spendIfShort, type Decoded } from './unbounded-commands.js';
import { VersionedTexts } from './versioned-texts.js';
import {
  latestVersion,
  stateVersionOf,
  stateVersions,
  UnsupportedVersion,
  type StateVersion,
} from './versions.js';
import { bytesWriteOf, decodeBytesWrite, utf8Of } from './codec/write-decoder.js';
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
  readonly #writes = new StoreWrites(
    this,
    this.#quota,
    () => this.#ledger,
    (next) => (this.#administration = next),
  );
  readonly #options: KeyValueStateOptions;
  readonly #schedule: CheckpointSchedule;
  #store: StateStore;
  #ledger: WriteLedger;
  #version: StateVersion;
  #membership: Membership;
  #administration = initialAdministration;
  #applied: Slot | undefined;
  #clusterId: string | undefined;
  /** While a slot is applied in slices: the state before it, for digests and snapshots (R22). */
  #beforeSlot: ViewSnapshot | undefined;

  constructor(options: KeyValueStateOptions) {
    this.#options = options;
    this.#clusterId = options.clusterId;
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
    return (this.versions?.limits.historyBytes ?? 0) < this.usedHistoryLimitBytes;
  }

  /** The short history of a store that only `KVService` uses does not count: it is cheap to copy. */
  get historyBytes(): number {
    return this.hasShortHistory ? 0 : (this.versions?.historyBytes ?? 0);
  }

  get sessions(): Sessions {
    return this.#ledger.sessions;
  }

  get requests(): RecentRequests {
    return this.#ledger.requests;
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

  get(operation: GetOperation): Result {
    const { sharding } = this.#administration;
    return sharding && !servesKey(sharding, utf8Of(operation.key).text)
      ? notHere
      : this.#store.get(operation);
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
      results.push(
        command ? yield* this.#writes.executeInSlices(command, bytes, slicing) : this.#run(slot, bytes),
      );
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
      clusterId: this.#clusterId,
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
    if (store.versions) configureStore(store.versions, built.administration.sharding);
    this.#version = version;
    this.#membership = version.hasMembership ? membership : foundersOf(this.#options, membership.nextId);
    this.#quota.limits = built.limits;
    this.#applied = through;
    this.#clusterId = this.#options.clusterId ?? built.clusterId;
    this.#beforeSlot = undefined;
    this.#schedule.reset();
    this.changed.emit();
  }

  /**
   * Makes this the initial state of a new cluster (R11): with its own members, without sessions, shards, limits and alarms, and with the latest state
   * version. The cluster will issue ids that this state has never contained, and keeps a record of its origin. The change is not in the log.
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
    const { sharding, ...administration } = this.#administration;
    if (sharding !== undefined && this.versions !== undefined) {
      this.#administration = administration;
      configureStore(this.versions, undefined);
      for (const { id, ttlSeconds, share } of this.versions.leases.view().entries())
        if (share) this.versions.leases.renew(id, ttlSeconds);
      // The history of moved keys cannot be read without the record of their moves.
      if (revisionBump === 0 && sharding.map?.hasLanes === true) this.versions.bump(1);
    }
    if (revisionBump > 0) this.versions?.bump(revisionBump);
    if (this.versions !== undefined)
      this.#administration = withOrigin(this.#administration, this.versions, sharding, this.#clusterId);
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
      if (!hasShortHistory || !this.hasShortHistory) versions.setHistoryLimit(this.usedHistoryLimitBytes);
    }
    return { kind: 'limits-set' };
  }

  #run(slot: Slot, issued: Uint8Array, decoded?: Command): Result {
    const bytes = withoutIssuer(issued);
    const write = decoded === undefined ? decodeBytesWrite(bytes) : undefined;
    // For a store that holds only text, `decodeCommand` replaces bytes that are not valid UTF-8.
    if (write !== undefined && this.#store.canHold(write))
      return this.#ledger.fenced(issued) ?? this.#writes.write(write.session, write);
    return this.#execute(slot, decoded ?? decodeCommand(bytes), issued);
  }

  #execute(slot: Slot, command: Command, bytes: Uint8Array): Result {
    const { version, versions } = this;
    switch (command.kind) {
      case 'get':
        return this.get(command);
      case 'write': {
        const requestId = version.hasRequestIds ? command.requestId : undefined;
        return (
          this.#ledger.fenced(bytes) ??
          this.#writes.write(command.session, bytesWriteOf(command.operation), requestId)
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
          : this.#writes.execute(versions, command, bytes);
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
      case 'shard':
        return this.#shard(command.command);
    }
  }

  #shard(command: ShardCommand): Result {
    const { versions: store, requests } = this;
    if (!this.#version.hasShards || !store)
      return { kind: 'sharded', result: { ...noResult, problem: notUpgraded } };
    const lengthenHistory = (): void => store.raiseHistoryLimit(this.usedHistoryLimitBytes);
    const { hasRoom, admits } = this.#quota;
    const context = { store, requests, lengthenHistory, hasRoom, admits, version: this.#version };
    const { administration, result } = applyShardCommand(this.#administration, context, command);
    this.#administration = administration;
    return { kind: 'sharded', result };
  }

  #import(step: ImportStep): Result {
    const { administration, versions: store, version, limits } = this;
    if (!version.hasAdministration || !store) return { kind: 'administered', problem: 'not available' };
    const next = applyImportStep({ administration, store }, step, limits);
    if (typeof next === 'string') return { kind: 'administered', problem: next };
    this.#administration = next.administration;
    if (next.store !== store) this.#store = new VersionedTexts(next.store);
    next.store.raiseHistoryLimit(this.usedHistoryLimitBytes);
    return { kind: 'administered' };
  }

  #changeMembership(slot: Slot, command: MemberCommand): MemberResult {
    // As above, a faulty replica must not stop the others.
    if (!this.#version.hasMembership) return { kind: 'members-refused', refusal: 'not-available' };
    const distance = this.#options.changeDistanceSlots;
    const known = this.#version.hasPeerUrls ? command : withoutUrls(command);
    const { membership, result } = applyMemberCommand(this.#membership, slot, known, distance);
    this.#membership = membership;
    return result;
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

  get usedHistoryLimitBytes(): number {
    return usedHistoryLimitOf(this.#options, this.limits?.historyBytes ?? 0);
  }
}
