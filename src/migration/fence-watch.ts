/**
 * Watches a fenced etcd from the opening of Synod until its members have stopped. A stopped etcd cannot be asked what it has accepted, so
 * only an unbroken watch shows that nothing is lost. Each member is watched by itself, because the last one has no majority, and because a
 * slow one must not delay the others.
 */

import { Metadata } from '@grpc/grpc-js';
import { WatchService } from '../../gen/etcdserverpb/rpc.js';
import { duplexCall } from '../rpc/channel.js';
import type { Changeover } from '../state/messages/changeover.js';
import { clearAlarm, lapseOf, raiseAlarm } from './alarm.js';
import type { FenceOptions } from './conditions.js';
import { poll } from './endpoints.js';
import { clusterIdOf, headerOf } from './reads.js';
import { isOfCluster, look, serversAt, type EtcdServer, type Sighting } from './server.js';
import { watchFrom } from './source.js';
import { mergedLoss, type UserWatch } from './user-watch.js';
import { yieldsToNoSpace } from './weak-fences.js';

const lookLimitMs = 2000;
/** A change of users is missed if etcd stops within this time after it. */
const userPollMs = 100;
/** For longer than this, a majority of etcd must not run unseen. It exceeds the two limits of a look at a machine that is switched off. */
const blindLimitMs = 10_000;

/** Describes the writes of an etcd at this revision that Synod lacks; undefined if there are none. */
export const lostRevisions = ({ revision }: Changeover, sourceRevision: number): string | undefined =>
  sourceRevision > revision
    ? `etcd has accepted writes after the changeover: Synod lacks its revisions ${revision + 1} to ${sourceRevision}`
    : undefined;

export class FenceWatch {
  /** The fence had lapsed before this watch began. etcd may be in service again, so it is left alone. */
  isGivenUp = false;
  /** Whether etcd has been in view since this watch last checked its fence. */
  isUnbroken = false;
  readonly #members: readonly EtcdServer[];
  readonly #servers: readonly EtcdServer[];
  readonly #sightings = new Map<EtcdServer, Sighting>();
  /** Describes the worst lapse that this watch has seen. */
  #lapse: string | undefined;
  #highestRevision = 0;
  #hasSeenFence: boolean;
  /** By the wall clock, which also advances while this machine sleeps. */
  #inViewMs = 0;
  #isRepairing = false;

  /** @param hasFenced whether this process has raised the alarm */
  constructor(
    private readonly options: FenceOptions,
    private readonly changeover: Changeover,
    private readonly users: UserWatch,
    hasFenced: boolean,
  ) {
    this.#hasSeenFence = hasFenced;
    const { named } = options.servers;
    const recorded = serversAt(options.servers, changeover.sourceUrls);
    this.#members = recorded.length > 0 ? recorded : named;
    this.#servers = [...new Set([...recorded, ...named])];
  }

  /** Describes what Synod may lack; undefined if this watch has seen nothing. */
  get loss(): string | undefined {
    return mergedLoss(this.#lapse, this.users.loss);
  }

  /** Whether all members have stopped; undefined if they have, but not in view of this watch. */
  get isStopped(): boolean | undefined {
    if (this.#servers.some((server) => this.#isSource(server))) return false;
    // Another address can be that of a load balancer, which outlives etcd.
    if (this.#members.every((member) => this.#hasLeft(member))) return this.isUnbroken ? true : undefined;
    return this.#hasSeenFence ? false : undefined;
  }

  /** Ends only with the signal of `etcd`. */
  async run(): Promise<void> {
    const { etcd, onNote } = this.options;
    const forever = (
      check: () => Promise<void>,
      onFailure: (text: string) => void = () => undefined,
      intervalMs?: number,
    ): Promise<void> => poll(() => check().then(() => false), onFailure, etcd.signal, intervalMs);
    const watchServer = async (server: EtcdServer): Promise<void> => {
      await this.#look(server);
      await Promise.all([
        forever(() => this.#look(server)),
        forever(() => this.#checkFence(server), onNote),
        forever(() => this.#awaitWrite(server)),
        forever(() => this.#checkUsers(server), undefined, userPollMs),
      ]);
    };
    await Promise.all([...this.#servers.map(watchServer), forever(() => this.users.describe())]);
  }

  #isSource(server: EtcdServer): boolean {
    return isOfCluster(this.#sightings.get(server), this.changeover.sourceClusterId);
  }

  /** Synod may have taken over the address. */
  #hasLeft(server: EtcdServer): boolean {
    const kind = this.#sightings.get(server)?.kind;
    return kind === 'absent' || (kind === 'responds' && !this.#isSource(server));
  }

  async #look(server: EtcdServer): Promise<void> {
    const { etcd, onNote } = this.options;
    const seen = await look(server, Math.min(etcd.timeoutMs, lookLimitMs));
    const wasStopped = this.isStopped;
    this.#sightings.set(server, seen);
    if (this.#hasLeft(server)) this.users.forget(server);
    const responds = isOfCluster(seen, this.changeover.sourceClusterId);
    if (responds) this.#noteRevision(seen.revision);
    if (Date.now() - this.#inViewMs > blindLimitMs) this.isUnbroken = false;
    const gone = this.#members.filter((member) => this.#hasLeft(member));
    if (responds || 2 * gone.length > this.#members.length) this.#inViewMs = Date.now();
    if (this.isStopped === true && wasStopped !== true) onNote('etcd has stopped');
  }

  async #checkFence(server: EtcdServer): Promise<void> {
    const { sourceClusterId, alarmId } = this.changeover;
    const seen = this.#sightings.get(server);
    if (!isOfCluster(seen, sourceClusterId) || this.isGivenUp) return;
    const isWeak = yieldsToNoSpace(seen.status);
    if ((await lapseOf(server.calls, alarmId, isWeak)) !== undefined) {
      await this.#repair(server, isWeak);
      return;
    }
    const { clusterId, revision } = await headerOf(server.calls);
    if (String(clusterId) !== sourceClusterId) return;
    this.#noteRevision(Number(revision));
    this.#hasSeenFence = true;
    await this.users.check(server);
    this.isUnbroken = true;
    this.#inViewMs = Date.now();
  }

  /** A member that has begun to reject the login no longer counts as the source. */
  async #checkUsers(server: EtcdServer): Promise<void> {
    if (this.#isSource(server) || this.users.isAdmittedAt(server)) await this.users.check(server);
  }

  /** A repair opens the fence for a moment, which the check of another member must not take for a new lapse. */
  async #repair({ calls }: EtcdServer, isWeak: boolean): Promise<void> {
    const { sourceClusterId, alarmId } = this.changeover;
    const { acceptsLoss, onNote } = this.options;
    if (this.#isRepairing) return;
    this.#isRepairing = true;
    try {
      const lapse = await lapseOf(calls, alarmId, isWeak);
      if (lapse === undefined || (await clusterIdOf(calls)) !== sourceClusterId) return;
      this.#lapse ??= `${lapse}, so etcd may have accepted writes that Synod lacks`;
      this.isGivenUp = !this.#hasSeenFence && !acceptsLoss;
      if (this.isGivenUp) return;
      // Raising an alarm that is listed has no effect.
      await clearAlarm(calls, alarmId);
      await raiseAlarm(calls, alarmId);
      onNote(`warning: ${lapse}, and the alarm is now raised again`);
    } finally {
      this.#isRepairing = false;
    }
  }

  /** A poll would miss the last writes of an etcd that stops right after them. */
  async #awaitWrite(server: EtcdServer): Promise<void> {
    const { sourceClusterId, revision } = this.changeover;
    // After a loss, etcd could have to read a long history for the watch.
    if (!this.#isSource(server) || this.#highestRevision > revision) return;
    const { signal } = server.calls;
    await server.calls.until(signal, 0).retry(async (channel) => {
      const responses = duplexCall(
        channel,
        WatchService.watch,
        [watchFrom(revision + 1)],
        new Metadata(),
        signal,
      );
      for await (const { header, canceled } of responses) {
        if (canceled || String(header?.clusterId) !== sourceClusterId) return;
        this.#noteRevision(Number(header?.revision));
        if (this.#highestRevision > revision) return;
      }
    });
  }

  #noteRevision(revision: number): void {
    this.#highestRevision = Math.max(this.#highestRevision, revision);
    this.#lapse = lostRevisions(this.changeover, this.#highestRevision) ?? this.#lapse;
  }
}
