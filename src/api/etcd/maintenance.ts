import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  DowngradeRequest_DowngradeAction as DowngradeAction,
  type AlarmMember,
  type AlarmRequest,
  type AlarmResponse,
  type DefragmentResponse,
  type DowngradeRequest,
  type DowngradeResponse,
  type HashKVRequest,
  type HashKVResponse,
  type HashResponse,
  type MoveLeaderRequest,
  type MoveLeaderResponse,
  type StatusResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import { noCompaction, type KeysHash } from '../../etcd-data/messages.js';
import type { VotingBackend } from '../../replica/service-backend.js';
import type { ReplicaStatus } from '../../replica/status.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { Hasher } from '../../runtime/hash.js';
import { usedBytes, type SetAlarm } from '../../state/quotas/quota.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { isLearner } from './cluster.js';
import { notOffered } from '../call/errors.js';
import { memberErrors } from './errors.js';
import { Headers, memberNumber } from './header.js';

/**
 * The version of etcd whose API this is. Clients compare it with the versions that have the features they need; the version of Synod
 * is in `InspectService`.
 */
export const apiVersion = '3.7.0';

/** Replicas without contact for longer do not count as the leader of an engine without one. */
const contactLimitMs = 1000;

/**
 * The id of the leader. Clients of etcd wait for a leader, so an engine without one names the reachable replica with the lowest id.
 * Undefined if writes cannot be agreed on.
 */
export function leaderOf({ id, leader, peers, serving }: ReplicaStatus): number | undefined {
  if (leader !== undefined) return leader.replica;
  if (!serving) return undefined;
  return peers.find((peer) => peer.id === id || (peer.lastHeardMsAgo ?? Infinity) <= contactLimitMs)?.id;
}

/**
 * The two sizes of etcd's database. Tools compare them with the quota and with each other, so the size in use is what counts against
 * the quota, and the total adds what a defragmentation would free. Neither is 0, because tools divide by them.
 */
export function databaseSize(view: ReadView, quotaBytes: number): { totalBytes: number; inUseBytes: number } {
  // The metrics of primary-backup ask too, and so does the reserve of the disk while a replica is closed.
  if (!view.isAvailable) return { totalBytes: 1, inUseBytes: 1 };
  const inUseBytes = Math.max(1, usedBytes(view));
  // Unused space never causes the alarm, so it must not make the quota look exceeded.
  const roomBytes = quotaBytes > 0 ? Math.max(0, quotaBytes - inUseBytes) : Infinity;
  return { totalBytes: inUseBytes + Math.min(view.reclaimableBytes, roomBytes), inUseBytes };
}

/** What etcd reports when its quota is disabled. */
const noQuota = -1n;

/** The result of `HashKV`, by default for the latest revision. @throws StoreRefused */
export async function hashKeys(view: ReadView, revision: number): Promise<KeysHash> {
  const hashRevision = revision > 0 ? revision : view.revision;
  const compactRevision = view.compactRevision === 0 ? noCompaction : view.compactRevision;
  const sum = await view.hash(hashRevision);
  const { first } = new Hasher().hash64(sum).number(hashRevision).finish();
  return { hash: first >>> 0, hashRevision, compactRevision };
}

/** Slots count from 0, and 0 means "none" to clients of etcd. */
const indexOf = (slot: number | undefined): bigint => BigInt((slot ?? -1) + 1);

export const alarmAction = 'Alarm to raise or clear an alarm';

/** The requests that `Alarm` makes for its client. */
export interface AlarmCaller {
  checkAdmin(action: string): unknown;
  barrier(): Promise<unknown>;
  setAlarm(command: SetAlarm): Promise<unknown>;
}

/** The service `etcdserverpb.Maintenance` without `Snapshot`, and without its transport. */
export class MaintenanceApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: Pick<
      VotingBackend,
      'identity' | 'view' | 'status' | 'space' | 'serving' | 'handover' | 'stateFile'
    >,
  ) {
    this.#headers = new Headers(backend);
  }

  /** Answers from local state alone. */
  status(): StatusResponse {
    const status = this.backend.status();
    const header = this.#headers.current;
    const leader = leaderOf(status);
    const quotaBytes = this.backend.space.limits.quotaBytes;
    const { totalBytes, inUseBytes } = databaseSize(this.backend.view(), quotaBytes);
    return {
      header,
      version: apiVersion,
      dbSize: BigInt(totalBytes),
      dbSizeInUse: BigInt(inUseBytes),
      dbSizeQuota: quotaBytes > 0 ? BigInt(quotaBytes) : noQuota,
      leader: leader === undefined ? 0n : memberNumber(status.clusterId, leader),
      raftIndex: indexOf(status.log.max),
      raftAppliedIndex: indexOf(status.log.applied),
      raftTerm: header.raftTerm,
      errors: [
        ...(leader === undefined ? ['etcdserver: no leader'] : []),
        ...this.#alarms().map(({ memberID }) => `memberID:${memberID} alarm:NOSPACE`),
      ],
      isLearner: isLearner(status.voters, status.id),
      // Clients parse it as a semantic version.
      storageVersion: `${status.stateVersion}.0.0`,
      downgradeInfo: { enabled: false, targetVersion: '' },
    };
  }

  /** Responds with the active alarms, or with the one that the request has raised or cleared. */
  async alarm({ action, memberID, alarm }: AlarmRequest, caller: AlarmCaller): Promise<AlarmResponse> {
    const respond = (alarms: AlarmMember[]): AlarmResponse => ({ header: this.#headers.current, alarms });
    if (action !== AlarmAction.GET) caller.checkAdmin(alarmAction);
    // Full disks can keep the cluster from serving, and their alarms must be listed then.
    if (this.backend.serving) await caller.barrier();
    if (action === AlarmAction.GET) return respond(this.#alarms());
    const isActive = action === AlarmAction.ACTIVATE;
    const { limits } = this.backend.space;
    if (isActive && alarm === AlarmType.CORRUPT)
      throw notOffered('Synod stops a corrupt replica automatically');
    if (alarm !== AlarmType.NOSPACE) return respond([]);
    const member = String(memberID);
    const isClearable = limits.isFull || limits.alarms.includes(member);
    if (!isActive && !(action === AlarmAction.DEACTIVATE && isClearable)) return respond([]);
    await caller.setAlarm({ kind: 'set-alarm', member, isActive });
    return respond([{ memberID, alarm }]);
  }

  /** Only a state file can hold unused space. */
  async defragment(): Promise<DefragmentResponse> {
    await this.backend.stateFile?.defragment();
    return { header: undefined };
  }

  async hash(signal?: CancelSignal): Promise<HashResponse> {
    const { header, hash } = await this.hashKv({ revision: 0n }, signal);
    return { header, hash };
  }

  /** Costs little for recent revisions. The hash of a revision is equal on all replicas, and no compaction changes it. */
  async hashKv({ revision }: HashKVRequest, signal?: CancelSignal): Promise<HashKVResponse> {
    const view = this.backend.view();
    view.signal = signal;
    const header = this.#headers.current;
    const { hash, hashRevision, compactRevision } = await hashKeys(view, Number(revision));
    return { header, hash, compactRevision: BigInt(compactRevision), hashRevision: BigInt(hashRevision) };
  }

  async moveLeader({ targetID }: MoveLeaderRequest, signal: CancelSignal): Promise<MoveLeaderResponse> {
    const status = this.backend.status();
    const target = status.peers.find(({ id }) => memberNumber(status.clusterId, id) === targetID);
    if (target === undefined || isLearner(status.voters, target.id)) throw memberErrors.badTransferee();
    if (target.id === leaderOf(status)) return { header: undefined };
    if (status.leader === undefined) throw notOffered(`the engine ${status.engine} has no leader to move`);
    if (status.leader.replica !== status.id) throw memberErrors.notLeader();
    if (!(await this.backend.handover.moveTo(target.id, signal))) throw memberErrors.slowTransfer();
    return { header: undefined };
  }

  downgrade({ action }: DowngradeRequest): DowngradeResponse {
    if (action !== DowngradeAction.CANCEL)
      throw notOffered(
        'the Synod API has only one version; see docs/operate/upgrade.md for how replicas are upgraded',
      );
    return { header: this.#headers.current, version: apiVersion };
  }

  /** All members hold the same state, so each has the alarm of the quota. */
  #alarms(): AlarmMember[] {
    const { limits, members, fullDisks } = this.backend.space;
    const { clusterId } = this.backend.identity;
    const full = (limits.isFull ? members : fullDisks).map((id) => memberNumber(clusterId, id));
    const all = new Set([...full, ...limits.alarms.map(BigInt)]);
    return Array.from(all, (memberID) => ({ memberID, alarm: AlarmType.NOSPACE }));
  }
}
