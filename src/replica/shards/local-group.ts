import type { QuotaUse } from '../../../gen/synod/group/v1/group.js';
import {
  Step,
  type Cursor,
  type Group,
  type MapChange,
  type Move,
  type Plan,
  type ShardCommand,
  type Sharding,
  type ShardResult,
} from '../../../gen/synod/shard/v1/state.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import { CallError } from '../../rpc/call-error.js';
import { parseField } from '../../rpc/decoding.js';
import { anySignal } from '../../runtime/abort.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { Listeners } from '../../runtime/events.js';
import type { Logger } from '../../runtime/logger.js';
import type { MemoryPlan } from '../../runtime/memory-plan.js';
import type { Random } from '../../runtime/random.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { encodeCommand } from '../../state/parts/command.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { lastRevision } from '../../state/mvcc/lanes.js';
import type { Result } from '../../state/operation.js';
import { usedBytes } from '../../state/quotas/quota.js';
import { shardCommandProblem } from '../../state/shards/command-check.js';
import { backupProblem, lastMoveNumber } from '../../state/shards/holdings.js';
import { rootGroup } from '../../state/shards/map.js';
import { PieceReader, type NextPiece } from '../../state/shards/pieces.js';
import { neededBytesOf, spareBytesOf } from '../../state/shards/room.js';
import { invalidArgument, logCallError } from '../requests/call-errors.js';
import type { UpgradePhase } from '../membership/closed-phase.js';
import { RequestSampler } from './request-sampler.js';
import { Tasks } from './tasks.js';

export interface LocalGroupOptions {
  readonly settings: {
    readonly clock: Clock;
    readonly random: Random;
    readonly logger: Logger;
    readonly trace?: ((event: string) => void) | undefined;
    /** For tests: smaller pieces of a move between groups. */
    readonly pieceBytes?: number | undefined;
    /** For tests: an earlier purge of the keys that have moved away. */
    readonly purgeDelayMs?: number | undefined;
  };
  readonly memoryPlan: MemoryPlan;
  readonly state: KeyValueStateMachine;
  readonly phase: UpgradePhase;
  readonly registry: PeerRegistry;
  readonly log: Pick<ReplicatedLog<Result>, 'propose'>;
  /** The replica that acts for the group; undefined while this one knows none. */
  readonly leader: () => ReplicaId | undefined;
  readonly closing: CancelSignal;
}

/** Applies a command in a group, which can be the local one. Rejects with `CallError`, also if the group rejects the command. */
export type ApplyIn = (group: number, command: ShardCommand) => Promise<ShardResult>;

export const mapCommand = (kind: MapChange['kind'], root?: Group, byLoad?: Plan): ShardCommand => ({
  kind: { $case: 'change', value: { root, kind, byLoad } },
});

export const shardsRefused = (message: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason: 'SHARDS_REFUSED', message });

export const originNotRecorded = (message: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason: 'UNKNOWN_ORIGIN', message });

export const notAcrossGroups = (message: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason: 'SEVERAL_GROUPS', message });

export const replacedText =
  'another cluster has replaced this group; stop its replicas, and use the endpoints of the other groups';

export const removedText =
  'this group has been removed; stop its replicas, and use the endpoints of the other groups';

export const unjoinedText =
  'this group waits to join its cluster; run `synod group add` at group 1, with --as if it replaces a lost group';

function nameOf({ kind }: ShardCommand): string {
  if (kind?.$case === 'step')
    return kind.value.piece?.isLast ? 'last-import' : Step[kind.value.step].toLowerCase();
  return (kind?.$case === 'change' || kind?.$case === 'lease' ? kind.value.kind : kind)?.$case ?? '';
}

const proposalTimeoutMs = 5000;

/** What the code for shards uses of the replica in which it runs. */
export class LocalGroup {
  /** Emits only in a cluster with shards. */
  readonly eachSecond = new Listeners<[]>();
  readonly counts = { passedOn: 0, advances: 0, moved: 0, cancelled: 0, frozenMs: 0 };
  /** By the number of each move that this replica drives. */
  readonly copiedBytes = new Map<number, number>();
  readonly sampler: RequestSampler;
  readonly tasks: Tasks;
  readonly clock: Clock;
  /** Set when another group reports that a later map lacks this one, which has no keys. Not stored: a replica asks again after its start. */
  isRemoved = false;
  #advancing: Promise<unknown> | undefined;
  #wantedRevision = 0;
  #searched: { readonly holdings?: Sharding['holdings'] | undefined; readonly isReplaced: boolean } = {
    isReplaced: false,
  };

  constructor(readonly options: LocalGroupOptions) {
    this.sampler = new RequestSampler(options.settings.random);
    this.tasks = new Tasks(options.settings, options.closing);
    this.clock = options.settings.clock;
  }

  /** Whether a group has ever been added, or this one waits for that. The local state is then not that of the whole cluster. */
  get hasLanes(): boolean {
    return this.sharding?.map?.hasLanes === true || this.isUnjoined;
  }

  /** Whether this cluster is enrolled or restored as a group, and has no map yet. */
  get isUnjoined(): boolean {
    return this.sharding?.group === 0;
  }

  /** Whether this group has released its keys because another cluster has taken its place. */
  get isReplaced(): boolean {
    // Each request that is passed on asks, and there can be thousands of holdings.
    const holdings = this.sharding?.holdings;
    if (holdings !== this.#searched.holdings)
      this.#searched = {
        holdings,
        isReplaced: holdings?.some(({ move }) => move === lastMoveNumber) === true,
      };
    return this.#searched.isReplaced;
  }

  /** Why this group is no part of the cluster any more; undefined if it is. */
  get exclusion(): string | undefined {
    if (this.isReplaced) return replacedText;
    return this.isRemoved ? removedText : undefined;
  }

  /** As `exclusion`, and also before this group has joined. It passes its health checks then, so that `synod group add` reaches it. */
  get absence(): string | undefined {
    return this.isUnjoined ? unjoinedText : this.exclusion;
  }

  get quotaUse(): QuotaUse {
    const { limits, versions } = this.options.state;
    return {
      group: this.number,
      quotaBytes: limits.quotaBytes,
      usedBytes: usedBytes(versions),
      liveBytes: neededBytesOf(versions.keyCount, versions.liveBytes),
    };
  }

  get revision(): number {
    return this.options.state.versions.revision;
  }

  /** Resolves when this replica has reached a revision (S2). Concurrent calls share a command. @throws CallError */
  async close(revision: number): Promise<void> {
    if (revision > lastRevision) throw invalidArgument('BAD_REQUEST', 'the revision is too high');
    this.#wantedRevision = Math.max(this.#wantedRevision, revision);
    while (this.revision < revision)
      await (this.#advancing ??= this.apply({
        kind: { $case: 'advance', value: this.#wantedRevision },
      }).finally(() => {
        this.counts.advances += 1;
        this.#advancing = undefined;
      }));
  }

  get sharding(): Sharding | undefined {
    return this.options.state.administration.sharding;
  }

  get number(): number {
    return this.sharding?.group ?? rootGroup;
  }

  /** Several replicas can believe this at once, which costs only work. */
  get isLeader(): boolean {
    return this.options.leader() === this.options.registry.me;
  }

  /** Empty if this replica leads, or knows no leader. */
  get leaderPeerAddress(): string {
    const { registry, leader } = this.options;
    const leading = leader();
    return registry.members.find(({ id }) => id === leading && id !== registry.me)?.address ?? '';
  }

  describe(): Group {
    const { clusterId, members, clientAddresses } = this.options.registry;
    return {
      number: this.number,
      clusterId,
      peerAddresses: members.map(({ address }) => address).filter((address) => address !== ''),
      clientAddresses: members.flatMap(({ id }) => clientAddresses.get(id) ?? []),
      isDraining: false,
    };
  }

  /** @throws CallError */
  async apply(command: ShardCommand): Promise<ShardResult> {
    const { log, settings, closing } = this.options;
    const problem = parseField(() => shardCommandProblem(command));
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    const expired = new Cancellation();
    const timer = settings.clock.timer(proposalTimeoutMs, () => expired.abort());
    const ended = anySignal(expired, closing);
    try {
      const applied = await log.propose({
        command: encodeCommand({ kind: 'shard', command }),
        signal: ended.signal,
      });
      if (applied.kind !== 'sharded') throw new Error(`a command for shards returned ${applied.kind}`);
      if (applied.result.problem !== undefined) throw shardsRefused(applied.result.problem);
      settings.trace?.(`shard-${nameOf(command)}`);
      const spareBytes = command.kind?.$case === 'step' ? spareBytesOf(this.quotaUse) : Infinity;
      return spareBytes === Infinity ? applied.result : { ...applied.result, spareBytes };
    } catch (error) {
      throw logCallError(error);
    } finally {
      timer.cancel();
      ended.release();
    }
  }

  /** @throws CallError unless the local state is that of the whole cluster */
  checkWhole(): void {
    const problem = backupProblem(this.sharding, 'etcd');
    if (problem !== undefined) throw notAcrossGroups(problem);
  }

  /** Reads the piece that follows a cursor. Returns undefined unless the range is leaving. @throws ReadExpired */
  async piece(move: Move, cursor: Cursor): Promise<NextPiece | undefined> {
    const { state, settings } = this.options;
    const slices = new TimeSlices(this.clock);
    const reader = new PieceReader(move, cursor, () => slices.isOver(), settings.pieceBytes);
    for (;;) {
      const [{ sharding }, { versions: store, requests, hasShortHistory }] = [this, state];
      if (sharding === undefined) return undefined;
      const build = reader.readSlice({ sharding, store, requests, hasLongHistory: !hasShortHistory });
      if (build === undefined) return undefined;
      if (build !== 'paused') return reader.loadValues(store).then(build);
      await slices.pause();
    }
  }
}
