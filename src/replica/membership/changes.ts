import type { Incarnation, ReplicaId, Slot } from '../../replicated-log/ids.js';
import {
  includesMajority,
  isSettled,
  latestEpoch,
  type MemberCommand,
  type MemberListing,
  type Membership,
} from '../../replicated-log/membership.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import { areSameUrls, ownUrls, type PeerUrlSettings } from '../../replicated-log/peer-urls.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { TruncationWatermarks } from '../../replicated-log/truncation-watermarks.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Listeners } from '../../runtime/events.js';

/** Time that a replica leaves to the one before it, and after which it tries again. */
const turnMs = 500;

/** What the others must know of a replica while it is down. */
interface Description {
  readonly listing?: MemberListing | undefined;
  readonly loneClusterId?: string | undefined;
}

export interface MembershipChangesOptions {
  readonly membership: () => Membership;
  readonly registry: Pick<PeerRegistry, 'me' | 'incarnation' | 'addressOf'> & {
    readonly watermarks: Pick<TruncationWatermarks, 'throughOf'>;
  };
  /** Undefined if this replica has only an address. */
  readonly peerUrls?: PeerUrlSettings | undefined;
  readonly description?: Description;
  readonly log: Pick<ReplicatedLog<unknown>, 'applied' | 'fillThrough'>;
  /** Emits after each applied slot. Slots that change nothing of the members can be left out while `isIdle` is true. */
  readonly stateChanged: Listeners<[]>;
  readonly propose: (command: MemberCommand) => Promise<unknown>;
  /** 0 for the replica that is to act first, 1 for the next one. */
  readonly precedence: () => number;
  readonly isServing: () => boolean;
  readonly clock: Clock;
}

type Step =
  | MemberCommand
  | { readonly kind: 'fill'; readonly through: Slot }
  /** Until more voters have the slots before the epoch on disk. */
  | { readonly kind: 'wait' };

/**
 * Carries each change of the members to its end. Every replica does this, one after the other: the log is
 * filled up to the first slot of the new voters (R17), and the change is settled once a majority of them holds all slots before on disk
 * (R18). Also registers the directory and the address of this replica.
 */
export class MembershipChanges {
  /** Whether nothing is to be done until the membership changes. */
  isIdle = false;
  readonly #options: MembershipChangesOptions;
  #timer: { readonly dueMs: number; readonly timer: Timer } | undefined;
  #isProposing = false;
  #closed = false;

  constructor(options: MembershipChangesOptions) {
    this.#options = options;
    options.stateChanged.add(() => {
      const step = this.#nextStep;
      this.isIdle = step === undefined;
      // While another replica fills the log, two proposals for a slot would delay each other.
      if (step?.kind === 'fill' && options.precedence() > 0) this.#cancelTimer();
      if (step !== undefined) this.#schedule(0);
    });
  }

  start(): void {
    this.#schedule(0);
  }

  close(): void {
    this.#closed = true;
    this.#cancelTimer();
  }

  #cancelTimer(): void {
    this.#timer?.timer.cancel();
    this.#timer = undefined;
  }

  #schedule(afterMs: number): void {
    const { clock, precedence } = this.#options;
    // Only this replica can register itself.
    const turns = this.#nextStep?.kind === 'register' ? 0 : precedence();
    const waitMs = afterMs + turns * turnMs;
    const dueMs = clock.now() + waitMs;
    if (this.#closed || (this.#timer !== undefined && this.#timer.dueMs <= dueMs)) return;
    this.#cancelTimer();
    const timer = clock.timer(waitMs, () => {
      this.#timer = undefined;
      this.#act();
    });
    this.#timer = { dueMs, timer };
  }

  #act(): void {
    const { isServing, log, propose } = this.#options;
    const step = this.#nextStep;
    if (step === undefined) return;
    // Tries again, because the step can fail, or another replica can lose it.
    this.#schedule(turnMs);
    if (this.#isProposing || !isServing()) return;
    if (step.kind === 'fill') log.fillThrough(step.through);
    if (step.kind === 'fill' || step.kind === 'wait') return;
    this.#isProposing = true;
    void propose(step)
      .catch(() => undefined)
      .then(() => (this.#isProposing = false));
  }

  /** What is to be done next; undefined if nothing is. */
  get #nextStep(): Step | undefined {
    const { registry, log } = this.#options;
    const membership = this.#options.membership();
    const registration = registrationOf(
      membership,
      registry.me,
      registry.incarnation,
      registry.addressOf(registry.me),
      this.#options.peerUrls,
      this.#options.description ?? {},
    );
    if (registration !== undefined) return registration;
    if (isSettled(membership)) return undefined;
    const latest = latestEpoch(membership);
    if ((log.applied ?? -1) + 1 < latest.firstSlot) return { kind: 'fill', through: latest.firstSlot - 1 };
    const holders = latest.voters.filter(
      (id) => (registry.watermarks.throughOf(id) ?? -1) >= latest.firstSlot - 1,
    );
    return includesMajority(latest, holders)
      ? { kind: 'settle-members', epoch: latest.number }
      : { kind: 'wait' };
  }
}

/** What the log lacks of this replica. The voters can change only when all that stay have registered (R19). */
function registrationOf(
  { replicas }: Membership,
  id: ReplicaId,
  directory: Incarnation,
  address: string,
  peerUrls: PeerUrlSettings | undefined,
  { listing, loneClusterId }: Description,
): MemberCommand | undefined {
  const own = replicas.find((replica) => replica.id === id);
  if (own === undefined) return undefined;
  const urls = peerUrls && ownUrls(peerUrls, own.urls ?? [address]);
  const isRegistered = own.directory === directory && own.address === address && areSameUrls(own.urls, urls);
  const isListed =
    own.listing?.name === listing?.name && areSameUrls(own.listing?.clientUrls, listing?.clientUrls);
  if (isRegistered && isListed && own.loneClusterId === loneClusterId) return undefined;
  return {
    kind: 'register',
    id,
    directory,
    address,
    ...(urls && { urls }),
    ...(listing && { listing }),
    ...(loneClusterId && { loneClusterId }),
  };
}
