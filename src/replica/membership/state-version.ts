/**
 * Raising the state version ends the way back to the previous release (R14). A cluster therefore waits for a day after its last member
 * was upgraded, unless an operator finishes the upgrade before.
 *
 * The previous release must still read the log, so the wait is not replicated. Each member counts its own running time on the monotonic
 * clock, keeps the count in its directory, and announces the rest in its Hello. A member that sees an earlier release counts from zero
 * again, and so does one that has run such a release itself. The version rises when every member has finished its count, and responds.
 */

import type { Caller } from '../../replicated-log/authors-wire.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import { encodeCommand } from '../../state/parts/command.js';
import type { HelloProtocol, UpgradeWait } from './handshake.js';
import { membersRefused, named } from './operations.js';
import type { UpgradeRecord } from './upgrade-record.js';

export const defaultUpgradeWaitMs = 24 * 3_600_000;

/** The count is saved this often during a wait, so a restart loses at most 10 s of a day. */
const savesPerWait = 8640;
const pollMs = 20;

export interface UpgradeOptions {
  /** The active version. */
  readonly current: () => number;
  /** The latest version that this software applies. */
  readonly maximum: number;
  readonly waitMs: number;
  /** Whether only an operator may raise the version. */
  readonly holds: boolean;
  /** Whether this is the first start of the replica. It then adopts the count of its peers, because it was never upgraded. */
  readonly isNew: boolean;
  /** Whether the store has only an unfinished copy of etcd, which needs no way back. */
  readonly isImporting: () => boolean;
  /** Undefined if the replica runs in memory. */
  readonly record: Pick<UpgradeRecord, 'recovered' | 'save' | 'remove'> | undefined;
  readonly registry: Pick<PeerRegistry, 'me' | 'peers' | 'activeReplicas'>;
  readonly helloProtocol: Pick<HelloProtocol, 'lastHello' | 'contactLimitMs' | 'nextRound'>;
  readonly log: Pick<ReplicatedLog<unknown>, 'propose'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly closing: CancelSignal;
}

/** What a member has announced last. */
interface Member extends UpgradeWait {
  readonly id: ReplicaId;
  readonly holds: boolean;
}

export interface UpgradeResult {
  readonly before: number;
  readonly after: number;
}

export class Upgrade {
  #waitedMs: number;
  #savedMs: number;

  constructor(private readonly options: UpgradeOptions) {
    const recovered = options.record?.recovered;
    this.#waitedMs = recovered?.stateVersion === options.maximum ? recovered.waitedMs : 0;
    this.#savedMs = this.#waitedMs;
  }

  /** For the Hello; undefined if the latest version of this software is active. */
  get announcement(): UpgradeWait | undefined {
    return this.#isPending ? this.#ownWait : undefined;
  }

  /** The time until the version rises if all members keep running; undefined if it will not rise by itself. */
  get remainingMs(): number | undefined {
    const members = this.#members();
    if (!this.#isPending || !this.#isUpgraded(members) || members.some(({ holds }) => holds))
      return undefined;
    return this.options.isImporting() ? 0 : longestRest(members);
  }

  /** Counts, and raises the version when that is due. Every replica does this, because a second raise has no effect. @throws StorageFailure */
  async run(): Promise<void> {
    const { helloProtocol, record, maximum, clock, closing } = this.options;
    // The record of a later release must not outlast a rollback to this one.
    if ((record?.recovered?.stateVersion ?? maximum) !== maximum) await record?.remove();
    if (!this.#isPending) return record?.recovered && record.remove();
    let countedUntilMs = clock.now();
    for (;;) {
      await helloProtocol.nextRound();
      if (closing.aborted) return;
      if (this.announcement === undefined) return record?.remove();
      const nowMs = clock.now();
      // The clock of a virtual machine can jump when that resumes.
      this.#count(Math.min(nowMs - countedUntilMs, helloProtocol.contactLimitMs));
      countedUntilMs = nowMs;
      await this.#save();
      if (this.remainingMs === 0) await this.#raiseIfAllRespond();
    }
  }

  /**
   * Raises the version now, also if members hold it. Returns when the members in contact have applied it.
   * @param isDryRun only checks whether the version can be raised
   * @throws CallError if a member is down or runs an earlier release; LogError
   */
  async finish(isDryRun: boolean, signal: CancelSignal, caller?: Caller): Promise<UpgradeResult> {
    const { current, maximum } = this.options;
    const before = current();
    const latest = () => Math.max(...this.#members().map(({ stateVersion }) => stateVersion));
    if (latest() > before) {
      const silent = await this.#silentPeers(signal);
      const needs = `state version ${latest()} needs every member, but`;
      if (silent.length > 0)
        throw membersRefused(`${needs} there is no response from ${named(silent)}; start or remove it first`);
      const earlier = this.#members().filter(({ stateVersion }) => stateVersion < latest());
      if (earlier.length > 0)
        throw membersRefused(
          `${needs} an earlier release still runs on ${named(earlier.map(({ id }) => id))}; upgrade it first`,
        );
      if (!isDryRun) await this.#raise(signal, caller);
    }
    if (!isDryRun) await this.#untilApplied(signal);
    return { before, after: maximum };
  }

  get #isPending(): boolean {
    return this.options.current() < this.options.maximum;
  }

  get #ownWait(): UpgradeWait {
    const { maximum, waitMs } = this.options;
    return { stateVersion: maximum, remainingMs: Math.max(0, Math.ceil(waitMs - this.#waitedMs)) };
  }

  /** This replica first, and then the peers that have sent a Hello since its start. */
  #members(): Member[] {
    const { registry, helloProtocol, holds } = this.options;
    const peers = registry.peers.flatMap((id) => {
      const hello = helloProtocol.lastHello(id);
      if (hello === undefined) return [];
      const { upgrade = { stateVersion: hello.maximumStateVersion, remainingMs: 0 } } = hello;
      return { id, ...upgrade, holds: hello.maximumStateVersion < upgrade.stateVersion };
    });
    return [{ id: registry.me, ...this.#ownWait, holds }, ...peers];
  }

  /** Whether all members are known to support the same version as this replica. */
  #isUpgraded(members: readonly Member[]): boolean {
    const { registry, maximum } = this.options;
    const isComplete = members.length > registry.peers.length;
    return isComplete && members.every(({ stateVersion }) => stateVersion === maximum);
  }

  #count(elapsedMs: number): void {
    const { maximum, waitMs, isNew } = this.options;
    const members = this.#members();
    if (members.some(({ stateVersion }) => stateVersion < maximum)) this.#waitedMs = 0;
    if (!this.#isUpgraded(members)) return;
    const peers = members.slice(1);
    const adoptedMs = isNew && peers.length > 0 ? waitMs - longestRest(peers) : 0;
    this.#waitedMs = Math.min(waitMs, Math.max(this.#waitedMs + elapsedMs, adoptedMs));
  }

  async #save(): Promise<void> {
    const { record, maximum, waitMs } = this.options;
    if (Math.abs(this.#waitedMs - this.#savedMs) <= waitMs / savesPerWait) return;
    this.#savedMs = this.#waitedMs;
    await record?.save({ stateVersion: maximum, waitedMs: this.#waitedMs });
  }

  async #raiseIfAllRespond(): Promise<void> {
    const { closing } = this.options;
    const silent = await this.#silentPeers(closing);
    // After a failure, the next round shows whether the version is still to be raised.
    if (silent.length === 0 && this.remainingMs === 0) await this.#raise(closing).catch(() => undefined);
  }

  /** Waits for a new message from every peer, because one that has just stopped may be starting the previous release. */
  async #silentPeers(signal: CancelSignal): Promise<ReplicaId[]> {
    const { registry, helloProtocol, clock } = this.options;
    const startMs = clock.now();
    for (;;) {
      await clock.sleep(pollMs, signal);
      const elapsedMs = clock.now() - startMs;
      const active = registry.activeReplicas(elapsedMs);
      const silent = registry.peers.filter((id) => !active.includes(id) || !helloProtocol.lastHello(id));
      if (silent.length === 0 || signal.aborted || elapsedMs > 2 * helloProtocol.contactLimitMs)
        return silent;
    }
  }

  async #raise(signal: CancelSignal, caller?: Caller): Promise<void> {
    const { maximum: stateVersion, log, logger } = this.options;
    await log.propose({ command: encodeCommand({ kind: 'raise-version', stateVersion }), signal, caller });
    logger.info('state-version-raised', 'raised the state version; all members support it', { stateVersion });
  }

  /** The next request of the operator can reach any member. @throws CallError if one stays behind */
  async #untilApplied(signal: CancelSignal): Promise<void> {
    const { registry, helloProtocol, maximum, clock } = this.options;
    const endMs = clock.now() + 4 * helloProtocol.contactLimitMs;
    for (;;) {
      const behind = registry
        .activeReplicas(helloProtocol.contactLimitMs)
        .filter((id) => id !== registry.me && (helloProtocol.lastHello(id)?.stateVersion ?? 0) < maximum);
      if (behind.length === 0) return;
      if (signal.aborted || clock.now() > endMs)
        throw membersRefused(
          `state version ${maximum} is raised, but not applied yet by ${named(behind)}; see \`synod status\`, and try again`,
        );
      await clock.sleep(pollMs, signal);
    }
  }
}

const longestRest = (members: readonly Member[]): number =>
  Math.max(...members.map(({ remainingMs }) => remainingMs));
