import { OmnipaxosPeer } from '../engines/omnipaxos/peer.js';
import { omnipaxosJournal } from '../engines/omnipaxos/records.js';
import { omnipaxosLink, serveOmnipaxosPeer } from '../engines/omnipaxos/service.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { omnipaxosEngine } from '../replica/engine/omnipaxos-engine.js';
import type { Slot } from '../replicated-log/ids.js';
import { defaultElectionTimeoutMs } from '../bootstrap/defaults.js';
import { checkPositive } from '../bootstrap/members.js';
import { checkNames, standalonePeerNames, type Names } from './option-names.js';
import {
  startStandalonePeer,
  type StandalonePeerOptions,
  type StandalonePeerContext,
  type RunningStandalonePeer,
} from './standalone-peer.js';

/** A decided value and its position in the log. */
export interface Decision {
  readonly slot: Slot;
  readonly value: Uint8Array;
}

export interface DecisionsOptions {
  /** The first slot to read; default 0. */
  readonly from?: Slot;
  /** Ends the iteration. */
  readonly signal?: AbortSignal;
}

export interface DecidedLog {
  /** The first slot that is not compacted. */
  readonly floor: Slot;
  readonly decided: (slot: Slot) => Uint8Array | undefined;
}

/**
 * Delivers decided values in log order, each slot once, to any number of readers. Slots that were compacted before a
 * restart but are still on disk are delivered to the first reader only.
 */
export class DecisionStream {
  readonly #log: DecidedLog;
  readonly #waiting = new Set<() => void>();
  #isClosed = false;
  #failure: { readonly error: unknown } | undefined;

  constructor(log: DecidedLog) {
    this.#log = log;
  }

  /** Wakes the waiting readers, because more slots may be decided. */
  notify(): void {
    for (const look of [...this.#waiting]) look();
  }

  /** Ends all current and later iterations; with `failure`, they throw its error. */
  close(failure?: { readonly error: unknown }): void {
    this.#failure ??= failure;
    this.#isClosed = true;
    this.notify();
  }

  /** @throws RangeError if the next slot is compacted, or the error that closed the peer */
  async *read(options: DecisionsOptions = {}): AsyncGenerator<Decision, void, void> {
    checkNames(options, { from: true, signal: true } satisfies Names<DecisionsOptions>);
    const { from = 0, signal } = options;
    for (let slot = from; ; slot += 1) {
      let value: Uint8Array | undefined;
      while ((value = this.#isOver(signal) ? undefined : this.#at(slot)) === undefined) {
        if (this.#failure !== undefined) throw this.#failure.error;
        if (this.#isOver(signal)) return;
        await this.#notified(signal);
      }
      yield { slot, value };
    }
  }

  #isOver(signal: AbortSignal | undefined): boolean {
    return this.#isClosed || signal?.aborted === true;
  }

  #at(slot: Slot): Uint8Array | undefined {
    const value = this.#log.decided(slot);
    const { floor } = this.#log;
    if (value === undefined && slot < floor) {
      throw new RangeError(
        `slot ${slot} is compacted; the first available slot is ${floor}: read from there, with the state through ${floor - 1}`,
      );
    }
    return value;
  }

  #notified(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const look = () => {
        this.#waiting.delete(look);
        signal?.removeEventListener('abort', look);
        resolve();
      };
      this.#waiting.add(look);
      signal?.addEventListener('abort', look, { once: true });
    });
  }
}

/** Options of an OmniPaxos peer. The data directory stores its promise and its log. */
export interface OmnipaxosPeerOptions extends StandalonePeerOptions {
  /** Time without heartbeats after which a new leader is elected; default 100. */
  readonly electionTimeoutMs?: number;
}

/** An OmniPaxos peer that listens on its own address. */
export interface RunningOmnipaxosPeer extends RunningStandalonePeer<OmnipaxosPeer> {
  /**
   * The apply stream: every decided value in log order, each once. An application without durable state reads from slot
   * 0 after each start, and receives earlier decisions again. The stream ends when the peer is closed or `signal` aborts.
   * @throws RangeError if the next slot is compacted
   * @throws the error that closed the peer
   */
  decisions(options?: DecisionsOptions): AsyncIterable<Decision>;
}

/**
 * Starts an OmniPaxos peer without the key/value service. The leader proposes values with `peer.proposal`; every peer
 * delivers them with `decisions`. The peer has no hello protocol, so the caller must ensure that it returns with the data
 * directory that it voted with (R11).
 * @throws OptionsError if the list or the election timeout cannot work
 * @throws ListenError if the address is taken
 * @throws DirectoryMismatch, DirectoryInUse, StorageDamage
 * @example
 * ```ts
 * const peers = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${7400 + id}` }));
 * const running = await makeOmnipaxosPeer({ peers, me: 1 });
 * const signal = AbortSignal.timeout(100);
 * for await (const decision of running.decisions({ signal })) console.log(decision);
 * await running.close();
 * ```
 */
export async function makeOmnipaxosPeer(options: OmnipaxosPeerOptions): Promise<RunningOmnipaxosPeer> {
  checkNames(options, {
    ...standalonePeerNames,
    electionTimeoutMs: true,
  } satisfies Names<OmnipaxosPeerOptions>);
  const electionTimeoutMs = checkPositive(
    'electionTimeoutMs',
    options.electionTimeoutMs ?? defaultElectionTimeoutMs,
  );
  const running = await startStandalonePeer(options, {
    name: 'omnipaxos-library',
    open: (context) => open(context, electionTimeoutMs),
    serve: (server, { peer }) => serveOmnipaxosPeer(server, peer.registry, (stream) => peer.accept(stream)),
  });
  const { peer, decisions } = running.peer;
  peer.start();
  return { peer, decisions: (readOptions) => decisions.read(readOptions), close: () => running.close() };
}

/** A peer and its apply stream. Both are closed together. */
interface PeerWithDecisions {
  readonly peer: OmnipaxosPeer;
  readonly decisions: DecisionStream;
  close(failure?: { readonly error: unknown }): void;
}

function open(
  { registry, channels, journal, recovered, fatal }: StandalonePeerContext,
  electionTimeoutMs: number,
): PeerWithDecisions {
  const peer = new OmnipaxosPeer({
    registry,
    links: new Map([...channels].map(([id, channel]) => [id, omnipaxosLink(registry, id, channel)])),
    journal: omnipaxosJournal(journal),
    ...(recovered && { recovered: omnipaxosEngine.recover(recovered, undefined) }),
    clock: realClock,
    random: realRandom,
    electionTimeoutMs,
    onFatalError: fatal,
  });
  const decisions = new DecisionStream(peer);
  peer.onDecided(() => decisions.notify());
  const close = (failure?: { readonly error: unknown }) => {
    decisions.close(failure);
    peer.close();
  };
  return { peer, decisions, close };
}
