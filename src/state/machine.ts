import type { BatchSource } from '../replicated-log/batch.js';
import type { Slot } from '../replicated-log/ids.js';
import {
  changeDistanceSlots,
  epochOfSlot,
  type Epoch,
  type Membership,
} from '../replicated-log/membership.js';
import type {
  CommandChecker,
  SlotWork,
  Snapshotable,
  StateMachine,
} from '../replicated-log/state-machine.js';
import { Listeners } from '../runtime/events.js';
import { atOnce, type SliceBudget, type Sliced } from '../runtime/time-slices.js';
import type { Administration, Login } from './administration.js';
import { isOvertaken, needsOrder, withLastBatch } from './batch-order.js';
import { CheckpointSchedule } from './digest/checkpoint-schedule.js';
import { withPrefixUses } from './codec/administration-wire.js';
import { commandProblem } from './command-check.js';
import { digestOf } from './digest/digest.js';
import { historyOf, type HistoryName } from './history-id.js';
import type { ImportStep } from './import/steps.js';
import { foundersOf, type KeyValueStateOptions } from './machine-options.js';
import type { SlotObserver } from './slot-observer.js';
import type { VersionedStore } from './mvcc/store.js';
import { valueLengthOf, type GetOperation, type Result } from './operation.js';
import { ruleOf } from './parts/all.js';
import { readText } from './parts/keys.js';
import { clearAlarm, trimHistory } from './parts/limits.js';
import type { SlotContext } from './parts/part.js';
import { followQuotas } from './parts/quotas.js';
import { setVersion } from './parts/version.js';
import { inheritedLimits, usedBytes, type ClusterLimits } from './quotas/quota.js';
import type { PrefixUse, QuotaMeter } from './quotas/meter.js';
import type { QuotaTable } from './quotas/table.js';
import { undatedLoss } from './sessions/forgotten-starts.js';
import type { RecentRequests } from './sessions/recent-requests.js';
import { Sessions } from './sessions/sessions.js';
import { configureStore } from './shards/commands.js';
import { turnIntoCopies } from './shards/leases.js';
import type { DataOrigin, Sharding } from './messages/shards.js';
import { withOrigin } from './shards/origin.js';
import { isAmplified, postponedResultOf, slotLimitBytes, spendIfShort } from './slot-cost.js';
import { prefetchSlot } from './slot-prefetch.js';
import { StateBuilder, type BuiltState, type NewSink } from './snapshot/builder.js';
import { createSnapshot, type ViewSnapshot } from './snapshot/writer.js';
import { State } from './state.js';
import type { StateStore } from './texts/text-store.js';
import { firstVersionWithRevisions, latestVersion, type StateVersion } from './versions.js';
import { applyWrite, recordedResultOf } from './writes/apply.js';
import { decodeEntry, noIssuer, type Entry } from './writes/entry.js';

export type { ApplyObserver, KeyValueStateOptions } from './machine-options.js';

/** The observer sees the state, which the options must not depend on. */
type MachineOptions = KeyValueStateOptions & { readonly slotObserver?: SlotObserver | undefined };

/** Only a faulty replica proposes a write that neither a session nor its batch covers. */
const withoutSession: Result = {
  kind: 'refused',
  refusal: 'never-issued',
  detail: 'the write has no session',
};

/**
 * Applies the log to the replicated state: begins a slot, passes each command to writes/ or to its part in parts/, and ends the slot.
 * It is deterministic, and the state changes only by a slot or by the installation of a snapshot.
 */
export class KeyValueStateMachine implements StateMachine<Result>, CommandChecker, Snapshotable {
  /** Emits in the turn in which the state has changed: after each applied slot, and after the installation of a snapshot. */
  readonly changed = new Listeners<[]>();
  readonly loggedIn = new Listeners<[Login]>();
  isCongested?: (isLong: boolean) => boolean;
  makeRoom?: () => Promise<void> | undefined;
  readonly #state: State;
  readonly #options: MachineOptions;
  readonly #schedule: CheckpointSchedule;
  #applied: Slot | undefined;
  #clusterId: string | undefined;
  /** While a slot is applied in slices: the state before it, for digests and snapshots (R22). */
  #beforeSlot: ViewSnapshot | undefined;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.#clusterId = options.clusterId;
    this.#state = new State(options);
    this.#schedule = new CheckpointSchedule(options.checkpointIntervalSlots);
  }

  get store(): StateStore {
    return this.#state.store;
  }

  /** A snapshot, an import or a new state version can replace this store. */
  get versions(): VersionedStore {
    return this.#state.store.versions;
  }

  /** Whether no command has lengthened the history yet; see `usedHistoryLimitBytes`. */
  get hasShortHistory(): boolean {
    return this.#state.hasShortHistory;
  }

  /** A short history does not count, because it is cheap to copy. */
  get historyBytes(): number {
    return this.hasShortHistory ? 0 : this.versions.historyBytes;
  }

  /** The size above which the oldest history is dropped now. */
  get historyLimitBytes(): number {
    return this.#state.historyLimitBytes;
  }

  get sessions(): Sessions {
    return this.#state.sessions;
  }

  get requests(): RecentRequests {
    return this.#state.requests;
  }

  get stateVersion(): number {
    return this.#state.version.number;
  }

  /** The rules of the active state version. */
  get version(): StateVersion {
    return this.#state.version;
  }

  /** Changes from state version 5 on. */
  get membership(): Membership {
    return this.#state.membership;
  }

  /** Before state version 6, those that the upgrade will give the state. */
  get limits(): ClusterLimits {
    return this.#state.limits ?? inheritedLimits;
  }

  get administration(): Administration {
    return this.#state.administration;
  }

  get meter(): Pick<QuotaMeter, 'uncounted' | 'activityOf'> {
    return this.#state.meter;
  }

  /** The counters of the quotas after the last complete slot (R22). */
  get prefixUses(): readonly PrefixUse[] {
    if (this.#beforeSlot === undefined) return this.#state.meter.uses;
    return this.#beforeSlot.view.administration.prefixUses ?? [];
  }

  get history(): HistoryName {
    return historyOf(this.#state.sessions, this.#state.administration);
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
    return slot <= (this.#applied ?? -1) + distance ? epochOfSlot(this.#state.membership, slot) : undefined;
  }

  /** Covers store, sessions, requests, counters, membership, limits and state version (R13). */
  digest(): Uint8Array {
    if (this.#beforeSlot !== undefined) return this.#beforeSlot.digest;
    const { store, sessions, requests, version, membership, limits, administration } = this.#state;
    return digestOf({
      store: store.counters,
      sessions,
      requests,
      version,
      membership,
      limits,
      administration: withPrefixUses(administration, this.prefixUses),
    });
  }

  /**
   * @throws UnknownCommand, UnsupportedVersion: the replica must stop, because skipping the command would make it
   * diverge
   */
  apply(slot: Slot, commands: readonly Uint8Array[], source?: BatchSource): Result[] {
    return atOnce(this.#applySlot(slot, commands, decodeSlot(commands), undefined, source));
  }

  /** Applies a step as the next slot. A restore has no log, so it need not encode its commands. */
  applyImport(command: ImportStep): Result | undefined {
    const entry: Entry = { kind: 'other', command, issuer: noIssuer };
    return atOnce(this.#applySlot((this.#applied ?? -1) + 1, [], [entry], undefined))[0];
  }

  applyInSlices(
    slot: Slot,
    commands: readonly Uint8Array[],
    budget: SliceBudget,
    source?: BatchSource,
  ): SlotWork<Result> {
    const entries = decodeSlot(commands);
    const isShort = spendIfShort(this, entries, budget);
    const work = this.#applySlot(slot, commands, entries, isShort ? undefined : budget, source);
    return isShort ? atOnce(work) : work;
  }

  *#applySlot(
    slot: Slot,
    commands: readonly Uint8Array[],
    entries: readonly Entry[],
    budget: SliceBudget | undefined,
    source?: BatchSource,
  ): Sliced<Result[]> {
    const state = this.#state;
    const { slotObserver } = this.#options;
    const ordered = state.version.ordersBatches && entries.some(needsOrder) ? source : undefined;
    if (ordered && isOvertaken(state.administration, ordered))
      return yield* this.#applySlot(slot, [], [], undefined);
    this.#beginSlot(slot);
    slotObserver?.onSlotStart(state, source, entries.length);
    if (budget) this.#beforeSlot = this.snapshot();
    const context: SlotContext = {
      state,
      slot,
      budget,
      loggedIn: this.loggedIn,
      batchRefusal: withoutSession,
      hasRun: false,
    };
    const results: Result[] = [];
    let restBytes = this.#options.slotLimitBytes ?? slotLimitBytes;
    for (const entry of entries) {
      const bytesWhileFull = state.limits?.isFull === true ? usedBytes(this.versions) : 0;
      const metered = state.version.boundsSlots && isAmplified(entry) ? this.versions : undefined;
      const changedBytes = metered?.changedBytes ?? 0;
      context.hasRun = entry.kind !== 'write';
      const work = applyEntry(context, entry, metered !== undefined && restBytes <= 0);
      const result = 'kind' in work ? work : yield* work;
      results.push(result);
      if (metered !== undefined) restBytes -= metered.changedBytes - changedBytes + valueLengthOf(result);
      trimHistory(state);
      if (bytesWhileFull > 0) clearAlarm(state, bytesWhileFull);
      slotObserver?.onCommand(entry, result, context.hasRun);
    }
    if (ordered) state.administration = withLastBatch(state.administration, ordered);
    this.#endSlot(slot, commands, results);
    return results;
  }

  #beginSlot(slot: Slot): void {
    const expected = (this.#applied ?? -1) + 1;
    if (slot !== expected) throw new Error(`cannot apply slot ${slot}; ${expected} is next`);
    const { versions, version } = this;
    versions.backend.defersDeletions = version.defersDeletions;
    versions.backend.tombstonesLimitBytes = this.#options.tombstonesLimitBytes ?? Infinity;
    versions.changedBytes = 0;
    versions.changeObserver = this.#options.slotObserver;
    this.#options.observer?.onApplyStart(slot);
  }

  #endSlot(slot: Slot, commands: readonly Uint8Array[], results: readonly Result[]): void {
    const { observer, onApply, onCheckpoint } = this.#options;
    this.#beforeSlot = undefined;
    this.#applied = slot;
    this.versions.backend.sweep();
    this.#options.slotObserver?.onSlotEnd(slot);
    onApply?.(slot, commands, results);
    this.changed.emit();
    if (this.#schedule.isDueAfter(slot, commands)) onCheckpoint?.(slot, this.digest());
    observer?.onApplyEnd(commands.length);
  }

  get(operation: GetOperation): Result {
    return readText(this.#state, operation);
  }

  prefetch(commands: readonly Uint8Array[]): Promise<unknown> | undefined {
    return prefetchSlot(this.versions, commands);
  }

  check(command: Uint8Array): void {
    const problem = commandProblem(command, this.#options);
    if (problem !== undefined) throw new Error(`a command cannot be applied: ${problem}`);
  }

  recordedResult(command: Uint8Array): Result | undefined {
    const entry = decodeEntry(command);
    return entry.kind === 'write' ? recordedResultOf(this.#state, entry) : undefined;
  }

  snapshot(): ViewSnapshot {
    if (this.#beforeSlot !== undefined) return this.#beforeSlot;
    return createSnapshot({
      through: this.#applied,
      version: this.#state.version,
      membership: this.#state.membership,
      limits: this.#state.limits,
      administration: withPrefixUses(this.#state.administration, this.prefixUses),
      sessionParameters: this.#options.sessionParameters,
      clusterId: this.#clusterId,
      store: this.#state.store.snapshot(),
      sessions: this.#state.sessions.view(),
      requests: this.#state.requests.view(),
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
    this.#state.store = store;
    this.#state.sessions = sessions;
    this.#state.requests = requests;
    const { prefixUses, ...administration } = built.administration;
    this.#state.administration = prefixUses ? administration : built.administration;
    this.#state.meter.restore(administration.quotas, store.versions, prefixUses ?? []);
    configureStore(store.versions, built.administration.sharding);
    this.#state.version = version;
    this.#state.membership = version.hasMembership
      ? membership
      : foundersOf(this.#options, membership.nextId);
    this.#state.limits = built.limits;
    this.#applied = through;
    this.#clusterId = this.#options.clusterId ?? built.clusterId;
    this.#beforeSlot = undefined;
    this.#schedule.reset();
    this.#options.slotObserver?.onInstall(this.#state, through);
    this.changed.emit();
  }

  /**
   * For commands that read a backup or a stopped replica: converts the store of state versions 1 to 3, as the upgrade of its cluster
   * would. The change is not in the log.
   */
  ensureRevisions(): void {
    if (!this.version.hasVersionedStore) setVersion(this.#state, firstVersionWithRevisions);
  }

  /**
   * Makes this the initial state of a new cluster (R11): with its own members, without sessions, shards, limits, alarms and held leases, and with the latest state
   * version. The cluster will issue ids that this state has never contained, and keeps a record of its origin. The change is not in the log.
   * @param revisionBump is added to the revision; unless it is 0, all earlier revisions are compacted
   */
  beginCluster(revisionBump = 0): void {
    const { nextId } = this.#state.membership;
    this.#state.sessions = new Sessions(this.#options.sessionParameters);
    setVersion(this.#state, latestVersion);
    // The files of other groups, an archive and etcd's snapshots have writes without their ids.
    this.#state.requests.kept.addForgotten([undatedLoss]);
    this.#state.membership = foundersOf(this.#options, nextId);
    const { sharding, layout, changeover, freeze, relays, lastBatches, ...administration } =
      this.#state.administration;
    if (sharding ?? layout ?? changeover ?? freeze ?? relays ?? lastBatches)
      this.#state.administration = administration;
    if (sharding !== undefined) {
      configureStore(this.versions, undefined);
      for (const { id, ttlSeconds, share } of this.versions.leases.view().entries())
        if (share) this.versions.leases.renew(id, ttlSeconds);
      // The history of moved keys cannot be read without the record of their moves.
      if (revisionBump === 0 && sharding.map?.hasLanes === true) this.versions.bump(1);
    }
    if (revisionBump > 0) this.versions.bump(revisionBump);
    this.#state.administration = withOrigin(
      this.#state.administration,
      this.versions,
      sharding,
      this.#clusterId,
    );
    this.#state.limits = inheritedLimits;
  }

  /** After `beginCluster`: leaves the first revision to the members; see parts/first-revision.ts. The change is not in the log. */
  markProvisional(): void {
    const { administration } = this;
    const origin = administration.origin && { ...administration.origin, isProvisional: true };
    this.#state.administration = { ...administration, origin };
  }

  /** For the restore of a trial: opens the store at its last whole revision. The change is not in the log. */
  openCopy(): void {
    const { source: _source, relays: _relays, ...administration } = this.#state.administration;
    this.#state.administration = { ...administration, isImporting: false, importRun: '', pending: [] };
  }

  /** For a restore. A saved state without an id had no write since its own restore, so its parent counts. The change is not in the log. */
  recordParent(saved: HistoryName): void {
    const parentHistoryId = saved.id || saved.parentId || undefined;
    this.#state.administration = { ...this.administration, parentHistoryId };
  }

  /** For a restore whose quotas come from elsewhere than its keys. The change is not in the log. */
  restoreQuotas(quotas: QuotaTable | undefined): void {
    if (quotas === undefined) return;
    this.#state.administration = { ...this.administration, quotas };
    followQuotas(this.#state);
  }

  /** After `beginCluster`, for keys that were imported from several files, or for one group. The change is not in the log. */
  beginGroup(
    source: Pick<DataOrigin, 'clusterId' | 'group' | 'vacancy'>,
    sharding: Sharding | undefined,
  ): void {
    const { versions, administration } = this;
    const origin = administration.origin && { ...administration.origin, ...source };
    this.#state.administration = { ...administration, origin, sharding };
    if (source.vacancy !== undefined) turnIntoCopies(versions);
    configureStore(versions, sharding);
  }
}

function applyEntry(context: SlotContext, entry: Entry, isPostponed: boolean): Result | Sliced<Result> {
  if (entry.kind === 'write') return applyWrite(context, entry, isPostponed);
  if (isPostponed) return postponedResultOf(entry);
  return ruleOf(entry.command.kind).apply(context, entry.command, entry.issuer);
}

/** Once it is optimized, `map` returns another kind of array, for which V8 would compile the callers again. */
function decodeSlot(commands: readonly Uint8Array[]): Entry[] {
  const entries: Entry[] = [];
  for (const command of commands) entries.push(decodeEntry(command));
  return entries;
}
