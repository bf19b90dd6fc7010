import type { OmnipaxosPeer } from '../../../../../../src/engines/omnipaxos/peer.js';
import type { Slot } from '../../../../../../src/replicated-log/ids.js';

/** Calls `listener` for each decided entry that a peer holds now or later. */
export function onDecisions(peer: OmnipaxosPeer, listener: (slot: Slot, value: Uint8Array) => void): void {
  let next = 0;
  const report = () => {
    for (next = Math.max(next, peer.floor); next < peer.decidedEnd; next += 1)
      listener(next, peer.core.log.entries.at(next)!);
  };
  report();
  peer.onDecided(report);
}
