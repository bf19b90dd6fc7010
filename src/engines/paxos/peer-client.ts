import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import { CallError } from '../../rpc/call-error.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import { isSkipBallot } from './first-round.js';
import type { MessageChecks } from './message-checks.js';
import type { Chosen, Decide, Learn, LearnReply, PaxosLink, ReachReply } from './messages.js';
import { timeoutMsFor } from './proposer.js';

export interface PeerClientOptions {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, PaxosLink>;
  /** Timeout of a call. */
  readonly timeoutMs: number;
  readonly checks: MessageChecks;
  readonly clock: Clock;
  readonly trace: Trace;
}

/** How long a decision waits for an Accept to travel with. */
const decisionDelayMs = 2;

/** The size of a decision is unknown until it arrives. A few timeouts are lost messages; more can mean a large value on a slow link. */
const patienceAfter = (timeouts: number): number => Math.min(16, 2 ** Math.max(0, timeouts - 2));

/** Calls to peers other than proposals. Failed and refused calls resolve with undefined. */
export class PeerClient {
  readonly #options: PeerClientOptions;
  #delayedDecisions: (Chosen & Decide)[] = [];
  #delay: Timer | undefined;
  /** By peer, since its last response to Learn. */
  readonly #learnTimeouts = new Map<ReplicaId, number>();

  constructor(options: PeerClientOptions) {
    this.#options = options;
  }

  async learn(peer: ReplicaId, range: Learn): Promise<LearnReply | undefined> {
    const { registry, links, timeoutMs, checks } = this.#options;
    const timeouts = this.#learnTimeouts.get(peer) ?? 0;
    try {
      const reply = await links
        .get(peer)
        ?.learn(registry.envelope(peer, range), { timeoutMs: timeoutMs * patienceAfter(timeouts) });
      this.#learnTimeouts.delete(peer);
      if (reply === undefined) return undefined;
      const { header, body } = reply;
      if (body.decided.some(({ slot }) => slot < range.firstSlot || slot > range.lastSlot))
        throw registry.refuse('garbled', 'the response contains decisions that were not requested', peer);
      checks.accept(header, { values: body.decided.map(({ value }) => value) });
      return body;
    } catch (error) {
      if (error instanceof CallError && error.code === 'DEADLINE_EXCEEDED')
        this.#learnTimeouts.set(peer, timeouts + 1);
      return undefined;
    }
  }

  async fetchHighestAccepted(peer: ReplicaId): Promise<ReachReply | undefined> {
    const { registry, links, timeoutMs, checks } = this.#options;
    try {
      const reply = await links.get(peer)?.reach(registry.envelope(peer, undefined), { timeoutMs });
      if (reply !== undefined) checks.accept(reply.header, { slots: [reply.body.highestAccepted ?? 0] });
      return reply?.body;
    } catch {
      return undefined;
    }
  }

  async submit(peer: ReplicaId, value: Uint8Array): Promise<Slot | undefined> {
    const { registry, links, timeoutMs, checks } = this.#options;
    try {
      const reply = await links
        .get(peer)
        ?.submit(registry.envelope(peer, { value }), { timeoutMs: timeoutMsFor(value.length, timeoutMs) });
      if (reply !== undefined) checks.accept(reply.header, { slots: [reply.body.slot ?? 0] });
      return reply?.body.slot;
    } catch {
      return undefined;
    }
  }

  /** Sends a decision to every peer. A peer that misses it fetches it later with Learn. */
  broadcastDecision(slot: Slot, value: Uint8Array, skipped: readonly Slot[] = []): void {
    const { registry, links, timeoutMs, trace } = this.#options;
    for (const [peer, link] of links) {
      link
        .decide(registry.envelope(peer, { slot, value, ...(skipped.length > 0 && { skipped }) }), {
          timeoutMs: timeoutMsFor(value.length, timeoutMs),
        })
        .then(({ header }) => registry.acceptHeader(header))
        // The call failed, or the peer registry has recorded the refusal.
        .catch(() => undefined);
      trace('decide-sent', { slot, to: peer });
    }
  }

  /** Sends a decision with the next Accept, or by itself if there is none within 2 ms. */
  sendDecisionSoon(decision: Chosen & Decide): void {
    this.#delayedDecisions.push(decision);
    this.#delay ??= this.#options.clock.timer(decisionDelayMs, () => this.sendDelayedDecisions());
  }

  /** Skips need no value, so they travel with the first call. */
  sendDelayedDecisions(): void {
    const decisions = this.takeDelayedDecisions();
    const withValues = decisions.filter(({ ballot }) => !isSkipBallot(ballot));
    const [first, ...others] = withValues.length > 0 ? withValues : decisions.slice(0, 1);
    if (first === undefined) return;
    const skips = decisions.filter((decision) => decision !== first && isSkipBallot(decision.ballot));
    this.broadcastDecision(
      first.slot,
      first.value,
      skips.map(({ slot }) => slot),
    );
    for (const { slot, value } of others) this.broadcastDecision(slot, value);
  }

  takeDelayedDecisions(): readonly (Chosen & Decide)[] {
    this.#delay?.cancel();
    this.#delay = undefined;
    return this.#delayedDecisions.splice(0);
  }
}
