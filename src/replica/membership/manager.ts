import type { Caller } from '../../replicated-log/authors-wire.js';
import { needsCredentials } from '../../state/auth/auth.js';
import { encodeCommand } from '../../state/parts/command.js';
import type { SessionParameters } from '../../state/limits.js';
import type { Result } from '../../state/operation.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import {
  epochOfSlot,
  latestEpoch,
  leavingReplicas,
  type Epochs,
  type MemberCommand,
  type Membership,
} from '../../replicated-log/membership.js';
import type { Member, PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { PeerUrlSettings } from '../../replicated-log/peer-urls.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { Listeners } from '../../runtime/events.js';
import { Hasher } from '../../runtime/hash.js';
import type { Logger } from '../../runtime/logger.js';
import { RemovedFromCluster } from './admission.js';
import { AutomaticChanges } from './automatic-changes.js';
import { MembershipChanges } from './changes.js';
import type { UpgradePhase } from './closed-phase.js';
import type { Hello, MemberListing } from './handshake.js';
import { MemberOperations } from './operations.js';

/** The epochs that the state names. */
export const epochsOf = (state: KeyValueStateMachine): Epochs => ({
  at: (slot) => state.epochAt(slot),
  get current() {
    return epochOfSlot(state.membership, (state.applied ?? -1) + 1);
  },
});

export interface MembershipManagerOptions {
  readonly settings: {
    /** The voters before the first change. */
    readonly members: readonly Member[];
    readonly sessionParameters: SessionParameters;
    readonly lacksAccessFile?: boolean;
    readonly listing?: MemberListing | undefined;
    readonly loneClusterId?: string | undefined;
    readonly peerUrls?: PeerUrlSettings | undefined;
    readonly helloIntervalMs: number;
    readonly logger: Logger;
  };
  readonly engine: string;
  readonly initialStateVersion: number;
  readonly registry: PeerRegistry;
  readonly state: KeyValueStateMachine;
  readonly phase: UpgradePhase;
  readonly log: ReplicatedLog<Result>;
  /** How many other replicas act before this one. */
  readonly precedence: () => number;
  readonly isServing: () => boolean;
  readonly cannotWrite: (id: ReplicaId) => boolean;
  readonly unreachableReason: (id: ReplicaId) => string;
  readonly clock: Clock;
  readonly closing: CancelSignal;
  /** Whether this replica has stopped because the cluster has removed it. */
  readonly isRemoved: () => boolean;
  /** Called when this replica is no longer a member. */
  readonly onRemoved: (error: RemovedFromCluster) => void;
}

/** Keeps to the members that the log names, and changes them. */
export class MembershipManager {
  /** For operators and for new replicas. */
  readonly operations: MemberOperations;
  readonly #options: MembershipManagerOptions;
  readonly #changes: MembershipChanges;
  readonly #automaticChanges: AutomaticChanges;
  readonly #mayNeedStep = new Listeners<[]>();
  /** Every response to a clerk contains it. Undefined after a Hello, until it is needed. */
  #addressesHash: number | undefined = 0;
  #followed: Membership | undefined;
  #isLeaving = false;
  /** The slot that brought the present membership, or a later one. */
  #changedAt: Slot = -1;

  constructor(options: MembershipManagerOptions) {
    this.#options = options;
    const { settings, engine, initialStateVersion, registry, state, log, closing } = options;
    const { members: founders, sessionParameters, helloIntervalMs } = settings;
    const { clusterId } = registry;
    const propose = (command: MemberCommand, signal: CancelSignal, caller?: Caller) =>
      log.propose({ command: encodeCommand(command), signal, caller });
    this.operations = new MemberOperations({
      registry,
      membership: () => state.membership,
      checkOpen: () => options.phase.checkOpen(),
      isProtected: () => {
        const { auth, source } = state.administration;
        // The state has no mark of an access file in the first moments of a cluster.
        const hasAccessFile = settings.lacksAccessFile === false;
        return hasAccessFile || needsCredentials(auth) || source?.isRestricted === true;
      },
      cannotWrite: options.cannotWrite,
      unreachableReason: options.unreachableReason,
      changedAt: () => this.#changedAt,
      propose,
      readBarrier: (signal) => log.readBarrier(signal),
      identity: { clusterId, engine, sessionParameters, initialStateVersion, founders },
      silentAfterMs: 2 * helloIntervalMs,
      isRemoved: options.isRemoved,
      clock: options.clock,
      closing,
    });
    this.#changes = new MembershipChanges({
      ...options,
      membership: () => state.membership,
      peerUrls: settings.peerUrls,
      description: settings,
      stateChanged: this.#mayNeedStep,
      propose: (command) => propose(command, closing),
    });
    this.#automaticChanges = new AutomaticChanges({
      ...options,
      membership: () => state.membership,
      operations: this.operations,
      helloIntervalMs,
      logger: settings.logger,
    });
    this.#follow();
    state.changed.add(() => {
      if (state.membership === this.#followed && this.#changes.isIdle) return;
      this.#follow();
      this.#mayNeedStep.emit();
    });
  }

  start(): void {
    this.#changes.start();
  }

  close(): void {
    this.#changes.close();
  }

  /** Hash of the addresses of all members for clients, as far as the Hellos have named them. */
  get addressesHash(): number {
    return (this.#addressesHash ??= this.#hashAddresses());
  }

  /** Whether this replica is about to stop. It refuses new requests, so that its clients move while its last batches are decided. */
  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  get lostVoters(): readonly ReplicaId[] {
    return this.#automaticChanges.lostVoters;
  }

  /** Must be called after each Hello. */
  onHello(peer: ReplicaId, { lostVoters }: Hello): void {
    this.#automaticChanges.onHello(peer, lostVoters);
    this.#addressesHash = undefined;
  }

  #hashAddresses(): number {
    const { members, clientAddresses } = this.#options.registry;
    const hash = new Hasher();
    for (const { id } of members) hash.text(`${id} ${clientAddresses.get(id) ?? ''}\n`);
    return hash.finish().first >>> 0;
  }

  #logListing(membership: Membership): void {
    const { registry, settings } = this.#options;
    const nameIn = (members: Membership | undefined) =>
      members?.replicas.find(({ id }) => id === registry.me)?.listing?.name;
    const name = nameIn(membership);
    if (name === undefined || name === nameIn(this.#followed)) return;
    settings.logger.info('member-published', 'the cluster has stored the name of this member', {
      member: name,
    });
  }

  /** A new replica keeps to the members that it was given, until it has applied its own registration. */
  #follow(): void {
    const { state, registry, onRemoved } = this.#options;
    const { membership } = state;
    if (membership === this.#followed) return;
    this.#logListing(membership);
    this.#followed = membership;
    const { me } = registry;
    this.#isLeaving = leavingReplicas(membership).includes(me);
    this.#changedAt = state.applied ?? -1;
    if (membership.replicas.some(({ id }) => id === me)) registry.follow(membership);
    else if (me < membership.nextId) {
      const { number } = latestEpoch(membership);
      onRemoved(new RemovedFromCluster(`replica ${me} was removed from the cluster in epoch ${number}`));
    }
  }
}
