/**
 * This release replays every state version, but serves only those from 18 on (R14). An older cluster cannot be converted one directory at
 * a time, because an acknowledged write may exist only as votes. Its replicas therefore vote, apply and transfer state as usual, until a
 * command in the log has raised the version. Before that, a replica is closed: it executes no request, and proposes nothing else.
 *
 * A majority suffices for this raise, so that a dead member cannot keep the cluster closed. A member of an earlier release would serve
 * clients at the old version, and one that cannot apply the raise would stall the cluster as its leader. Until the raise, a replica
 * therefore accepts only Hellos from an earlier release. Afterwards, it admits one that applies the raise, and refuses the others.
 */

import type { ReplicaId } from '../../replicated-log/ids.js';
import { includesMajority } from '../../replicated-log/membership.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { VoteGuard } from '../../replicated-log/vote-guard.js';
import { FinalError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { Listeners } from '../../runtime/events.js';
import type { Logger } from '../../runtime/logger.js';
import { encodeCommand } from '../../state/parts/command.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { oldestServedVersion, stateVersions } from '../../state/versions.js';
import type { Hello, HelloProtocol, PeerStanding } from './handshake.js';
import { named } from './operations.js';

const pollMs = 50;

/** Release 0.8.0 serves at this version, and can raise it without a stop. */
const lastUnservedVersion = oldestServedVersion - 1;

/** The latest version that the sender's software applies. A replica with `--hold-state-version` announces a lower maximum. */
const softwareVersionOf = ({ upgrade, maximumStateVersion }: Hello): number =>
  upgrade?.stateVersion ?? maximumStateVersion;

const hasRaised = (hello: Hello | undefined): boolean => (hello?.stateVersion ?? 0) >= oldestServedVersion;

const remedyAt = (stateVersion: number): string =>
  stateVersion === lastUnservedVersion
    ? 'To upgrade without a stop, run 0.8.0 on all members, this one too, then `synod finish-upgrade`, and then this release'
    : 'To postpone the upgrade, start this replica with its earlier release';

/** The cluster still runs a release beside which this one cannot serve. */
export class EarlierRelease extends Error {
  readonly code = 'SYNOD_EARLIER_RELEASE';

  constructor(peers: readonly ReplicaId[], stateVersion: number) {
    super(
      `a cluster at state version ${stateVersion} cannot be upgraded one replica at a time, and ${named(peers)} still ` +
        `${peers.length === 1 ? 'runs' : 'run'} 0.8.0 or earlier. ${remedyAt(stateVersion)}. To upgrade with a stop, save a backup, stop ` +
        'all members of all groups, and start them with this release and their data directories; a cluster in memory needs a restore',
    );
    this.name = 'EarlierRelease';
  }
}

export interface ClosedPhaseOptions {
  readonly state: Pick<KeyValueStateMachine, 'stateVersion' | 'changed'>;
  readonly registry: Pick<PeerRegistry, 'me' | 'peers' | 'epochs' | 'activeReplicas'>;
  readonly helloProtocol: Pick<HelloProtocol, 'lastHello' | 'contactLimitMs'>;
  readonly voteGuard: Pick<VoteGuard, 'canVote'>;
  readonly log: Pick<ReplicatedLog<unknown>, 'propose'>;
  /** For tests: the latest state version that earlier software applies. */
  readonly maximumStateVersion: number | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly closing: CancelSignal;
}

/** What the duties of a replica and its API ask of the phase. */
export type UpgradePhase = Pick<ClosedPhase, 'isOpen' | 'whenOpen' | 'trouble' | 'checkOpen'>;

export class ClosedPhase {
  readonly #options: ClosedPhaseOptions;
  /** The version that this replica proposes. */
  readonly #target: number;
  /** A peer whose software applies less runs an earlier release, which serves below the target. */
  readonly #firstClosingVersion: number;
  readonly #opened = new Listeners<[]>();
  #isOpen = false;
  #isProposing = false;

  constructor(options: ClosedPhaseOptions) {
    this.#options = options;
    const { state, maximumStateVersion = stateVersions.maximum } = options;
    this.#target = Math.min(oldestServedVersion, maximumStateVersion);
    this.#firstClosingVersion = Math.min(oldestServedVersion + 1, maximumStateVersion);
    const openIfRaised = (): void => {
      if (state.stateVersion < oldestServedVersion) return;
      state.changed.remove(openIfRaised);
      this.#isOpen = true;
      if (!options.closing.aborted) this.#opened.emit();
    };
    state.changed.add(openIfRaised);
    openIfRaised();
  }

  /** Becomes true only between two slots, so that no request sees the state from before the raise. It then stays true. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Starts a duty now, or in the turn in which the replica opens. */
  whenOpen(start: () => void): void {
    if (this.#isOpen) start();
    else this.#opened.add(start);
  }

  /** Why the replica is closed, and what it waits for; empty if it is open. */
  get trouble(): string {
    if (this.#isOpen) return '';
    const wait = this.#obstacle() ?? 'waiting until the voters have agreed on the raise';
    return `closed for the upgrade from state version ${this.#options.state.stateVersion}: ${wait}`;
  }

  /** @throws CallError unless the replica is open. Clients retry after it. */
  checkOpen(): void {
    if (this.#isOpen) return;
    const message = `not executed: ${this.trouble}`;
    throw new FinalError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message });
  }

  /** Decides which messages this replica accepts from the sender of a Hello. */
  standingOf(peer: ReplicaId, hello: Hello): PeerStanding {
    if (!this.#isEarlier(hello)) return { kind: 'member' };
    if (!this.#isRaised && !hasRaised(hello)) return { kind: 'only-hellos' };
    if (softwareVersionOf(hello) >= this.#target) return { kind: 'member' };
    return {
      kind: 'refused',
      reason:
        `replica ${peer} cannot apply state version ${oldestServedVersion}, because it runs a release before 0.8.0. ` +
        'Keep its data directory, and start it with the release of the other members',
    };
  }

  /** Must be called before the first vote, when each peer has been asked for its Hello. @throws EarlierRelease */
  checkPeers(): void {
    const earlier = this.#earlierAmong(this.#options.registry.peers);
    if (earlier.length > 0 && !this.#isRaised) throw this.#refusal(earlier);
  }

  /**
   * Proposes the raise whenever it is due, until the replica is open. A peer of an earlier release that appears now only delays it.
   * @throws EarlierRelease if such peers are a majority, which serves without this replica
   */
  async run(): Promise<void> {
    const { state, registry, voteGuard, clock, logger, closing } = this.#options;
    let reported = '';
    while (!closing.aborted && state.stateVersion < this.#target) {
      if (voteGuard.canVote) {
        const earlier = this.#earlierAmong(this.#inContact);
        if (!this.#isRaised && includesMajority(registry.epochs.current, earlier))
          throw this.#refusal(earlier);
        const { trouble } = this;
        if (trouble !== reported) logger.warn('upgrade-pending', trouble);
        reported = trouble;
        if (!this.#isProposing && this.#obstacle() === undefined) void this.#propose();
      }
      await clock.sleep(pollMs, closing);
    }
  }

  /** Every replica does this. A second raise to the same version has no effect. */
  async #propose(): Promise<void> {
    const { log, logger, closing } = this.#options;
    const stateVersion = this.#target;
    this.#isProposing = true;
    try {
      await log.propose({ command: encodeCommand({ kind: 'raise-version', stateVersion }), signal: closing });
      logger.info('state-version-raised', 'raised the state version', { stateVersion });
    } catch {
      // There may be no leader yet. The next round shows whether the raise is still due.
    }
    this.#isProposing = false;
  }

  /** Why this replica must not propose the raise now; undefined if it may. */
  #obstacle(): string | undefined {
    const inContact = this.#inContact;
    if (inContact.some((id) => this.#hasRaised(id)))
      return 'catching up with the members that have completed it';
    const earlier = this.#earlierAmong(inContact);
    if (earlier.length > 0) return `start ${named(earlier)} with this release, in place of 0.8.0 or earlier`;
    const epoch = this.#options.registry.epochs.current;
    if (includesMajority(epoch, inContact)) return undefined;
    const missing = epoch.voters.filter((id) => !inContact.includes(id));
    return `waiting for a majority of the voters; start ${named(missing)} with this release`;
  }

  /** Whether the cluster has raised the version, also if this replica has not applied that yet. */
  get #isRaised(): boolean {
    return this.#isOpen || this.#options.registry.peers.some((peer) => this.#hasRaised(peer));
  }

  #hasRaised(peer: ReplicaId): boolean {
    return hasRaised(this.#options.helloProtocol.lastHello(peer));
  }

  /** This replica, and the peers whose last Hello it has. */
  get #inContact(): ReplicaId[] {
    const { registry, helloProtocol } = this.#options;
    return registry
      .activeReplicas(helloProtocol.contactLimitMs)
      .filter((id) => id === registry.me || helloProtocol.lastHello(id) !== undefined);
  }

  #isEarlier(hello: Hello | undefined): boolean {
    return hello !== undefined && softwareVersionOf(hello) < this.#firstClosingVersion;
  }

  #earlierAmong(ids: readonly ReplicaId[]): ReplicaId[] {
    return ids.filter((id) => this.#isEarlier(this.#options.helloProtocol.lastHello(id)));
  }

  #refusal(earlier: readonly ReplicaId[]): EarlierRelease {
    const { state, helloProtocol } = this.#options;
    // The remedy depends on the version of the cluster, which a new member has not reached yet.
    const versions = earlier.map((id) => helloProtocol.lastHello(id)?.stateVersion ?? 0);
    return new EarlierRelease(earlier, Math.max(state.stateVersion, ...versions));
  }
}
