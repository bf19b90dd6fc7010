import type { LogEntries } from '../../engines/omnipaxos/accepted-log.js';
import type { OmnipaxosPeer } from '../../engines/omnipaxos/peer.js';
import type {
  AwaitingSync,
  Follower,
  Following,
  Leading,
  Phase,
  Preparing,
  Recovering,
} from '../../engines/omnipaxos/phase.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { fromPromise, type ReceivedPromise } from './omnipaxos-messages.js';

type Core = OmnipaxosPeer['core'];

interface Patience {
  readonly patience: { readonly waitTicks: number; readonly leftTicks: number };
}

type FollowerOf<Kind> = Extract<Follower, { readonly kind: Kind }>;

/** The kinds have their present names, which a later release has offered here. */
type FollowerView =
  | FollowerOf<'idle' | 'needs-snapshot' | 'refused'>
  | (Omit<FollowerOf<'prepare-sent'>, 'pages'> & Patience & { readonly pages: readonly ReceivedPromise[] })
  | (Omit<FollowerOf<'promised'>, 'promise'> & Patience & { readonly promise: ReceivedPromise })
  | (FollowerOf<'syncing'> & Patience)
  | (FollowerOf<'synced'> & Patience & { readonly toldDecidedEnd: Slot });

interface Followers {
  readonly followers: Map<ReplicaId, FollowerView>;
}

type PhaseView =
  | (Recovering & { readonly askInTicks: number })
  | (AwaitingSync & { readonly patienceTicks: number })
  | Following
  | (Omit<Preparing, 'followers'> & Followers & { readonly ownPromised: boolean })
  | (Omit<Leading, 'followers'> & Followers);

export interface ReplicaView {
  readonly phase: PhaseView;
  readonly log: Core['log'] & {
    readonly counted: boolean;
    readonly entries: { forgetBelow(floor: Slot): void };
  };
  readonly election: Core['election'] & { readonly isLed: boolean };
}

function followerView(follower: Follower): FollowerView {
  if (!('timeout' in follower)) return follower;
  const patience = { waitTicks: follower.timeout.totalTicks, leftTicks: follower.timeout.remainingTicks };
  switch (follower.kind) {
    case 'prepare-sent':
      return { ...follower, patience, pages: follower.pages.map(fromPromise) };
    case 'promised':
      return { ...follower, patience, promise: fromPromise(follower.promise) };
    case 'syncing':
      return { ...follower, patience };
    case 'synced':
      return { ...follower, patience, toldDecidedEnd: follower.sentDecidedEnd };
  }
}

function phaseView(phase: Phase): PhaseView {
  if (phase.kind === 'recovering') return { ...phase, askInTicks: phase.retryInTicks };
  if (phase.kind === 'promised') return { ...phase, patienceTicks: phase.timeoutTicks };
  if (phase.kind === 'following') return phase;
  const followers = new Map([...phase.followers].map(([id, follower]) => [id, followerView(follower)]));
  return phase.kind === 'leading'
    ? { ...phase, followers }
    : { ...phase, followers, ownPromised: phase.isPromiseDurable };
}

const entriesView = (entries: LogEntries): ReplicaView['log']['entries'] =>
  Object.assign(entries, { forgetBelow: (floor: Slot) => entries.discardBelow(floor) });

/** The core under the names of the first release. Reads it at each access, because a program may keep the view. */
export const viewOf = (core: Core): ReplicaView => ({
  get phase() {
    return phaseView(core.phase);
  },
  get log() {
    const { floor, accepted, promised, acceptedEnd, decidedEnd, isIntact } = core.log;
    const entries = entriesView(core.log.entries);
    return { floor, accepted, entries, promised, acceptedEnd, decidedEnd, isIntact, counted: isIntact };
  },
  get election() {
    const { round, leader, isQuorumConnected, hasLiveLeader, lateHeartbeats } = core.election;
    return { round, leader, isQuorumConnected, hasLiveLeader, lateHeartbeats, isLed: hasLiveLeader };
  },
});
