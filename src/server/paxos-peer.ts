import { PaxosPeer } from '../engines/paxos/peer.js';
import { paxosJournal } from '../engines/paxos/records.js';
import { paxosLink, servePaxosPeer } from '../engines/paxos/service.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { paxosEngine } from '../replica/engine/paxos-engine.js';
import { checkNames, standalonePeerNames, type Names } from './option-names.js';
import {
  startStandalonePeer,
  type StandalonePeerOptions,
  type RunningStandalonePeer,
} from './standalone-peer.js';

/** Options of a Paxos peer. The data directory stores its promises, votes and decisions. */
export interface PaxosPeerOptions extends StandalonePeerOptions {
  /** Timeout of a request to a peer; default 1,000. */
  readonly roundTimeoutMs?: number;
}

/** A Paxos peer that listens on its own address. */
export type RunningPaxosPeer = RunningStandalonePeer<PaxosPeer>;

/**
 * Starts a Paxos peer without the key/value service. The peer has no hello protocol, so the caller must ensure that it
 * returns with the data directory that it voted with (R11).
 * @throws OptionsError if the list cannot work
 * @throws ListenError if the address is taken
 * @throws DirectoryMismatch, DirectoryInUse, StorageDamage
 * @example
 * ```ts
 * const peers = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${7400 + id}` }));
 * const { peer, close } = await makePaxosPeer({ peers, me: 1 });
 * peer.start(0, Buffer.from('a value for slot 0'));
 * console.log(peer.status(0).kind); // pending, until a majority has accepted a value
 * await close();
 * ```
 */
export async function makePaxosPeer(options: PaxosPeerOptions): Promise<RunningPaxosPeer> {
  checkNames(options, { ...standalonePeerNames, roundTimeoutMs: true } satisfies Names<PaxosPeerOptions>);
  const { roundTimeoutMs } = options;
  return startStandalonePeer<PaxosPeer>(options, {
    name: 'paxos-library',
    open: ({ registry, channels, journal, recovered, fatal }) =>
      new PaxosPeer({
        registry,
        links: new Map([...channels].map(([id, channel]) => [id, paxosLink(registry, id, channel)])),
        journal: paxosJournal(journal),
        ...(recovered && { recovered: paxosEngine.recover(recovered, undefined) }),
        clock: realClock,
        random: realRandom,
        ...(roundTimeoutMs === undefined ? {} : { roundTimeoutMs }),
        onFatalError: fatal,
      }),
    serve: servePaxosPeer,
  });
}
