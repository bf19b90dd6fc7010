import { OmnipaxosPeer as Engine } from '../../engines/omnipaxos/peer.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { Roster } from './roster.js';

type Happening =
  | { readonly kind: 'behind'; readonly peer: ReplicaId; readonly floor: Slot }
  | { readonly kind: 'confirmed'; readonly peer: ReplicaId; readonly number: number };

type Core = Engine['core'];

interface ReplicaView {
  readonly phase: Core['phase'];
  readonly log: Core['log'] & { readonly counted: boolean };
  readonly election: Core['election'] & { readonly isLed: boolean };
}

/** Reads the core at each access, because a program may keep the view. */
const viewOf = (core: Core): ReplicaView => ({
  get phase() {
    return core.phase;
  },
  get log() {
    const { floor, accepted, entries, promised, acceptedEnd, decidedEnd, isIntact } = core.log;
    return { floor, accepted, entries, promised, acceptedEnd, decidedEnd, isIntact, counted: isIntact };
  },
  get election() {
    const { round, leader, isQuorumConnected, hasLiveLeader, lateHeartbeats } = core.election;
    return { round, leader, isQuorumConnected, hasLiveLeader, lateHeartbeats, isLed: hasLiveLeader };
  },
});

/** A peer of the OmniPaxos library, which also has the member names of the first release. */
export class OmnipaxosPeer extends Engine {
  /** @deprecated Use `registry`. */
  readonly roster = new Roster(this.registry);
  /** @deprecated Use `core`. */
  readonly replica = viewOf(this.core);

  /** @deprecated Use `confirmLeadership`. */
  confirm(number: number): void {
    this.confirmLeadership(number);
  }

  /** @deprecated Use `onLeadershipChange`. */
  onLeadership(listener: () => void): void {
    this.onLeadershipChange(listener);
  }

  /** @deprecated Use `onCoreEvent`, where `behind` is named `compacted`. */
  onHappening(listener: (happening: Happening) => void): void {
    this.onCoreEvent((event) => {
      if (event.kind === 'confirmed') listener(event);
      else if (event.kind === 'compacted') listener({ ...event, kind: 'behind' });
    });
  }

  /** @deprecated Use `truncate`. */
  cut(through: Slot): Promise<void> {
    return this.truncate(through);
  }

  /** @deprecated Use `installSnapshot`. */
  install(through: Slot, installed?: () => void): Promise<void> {
    return this.installSnapshot(through, installed);
  }
}
