import { WatchCreateRequest, type WatchRequest, type WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { Random } from '../../../src/runtime/random.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import type { Call } from './calls.js';
import type { Comparison } from './comparison.js';
import { Coverage, type OpenWatch } from './coverage.js';
import { knownDifferences } from './known-differences.js';
import { Requests, type KnownState } from './requests.js';
import { memberCount } from './servers.js';

const stepsPerRound = 100;
const allKeys = range('\0', '\0');

/** A watch that is never cancelled, because a stream without watches reports no progress. */
const permanentWatch = {
  ...WatchCreateRequest.decode(Buffer.alloc(0)),
  ...{ key: allKeys.key, rangeEnd: allKeys.rangeEnd },
  watchId: 999_999n,
  prevKv: true,
};

/**
 * Sends random requests one after the other, in rounds. They depend only on the seed and on the responses of etcd. Watches are
 * cancelled and the history is compacted only after a barrier, because timing would otherwise decide which events arrive.
 */
export class Workload {
  readonly coverage = new Coverage();
  readonly #state: KnownState = { revision: 1n, compactRevision: 0n, kvs: [], leases: new Set() };
  readonly #requests: Requests;
  /** For each member, its watches by id. */
  readonly #watches = Array.from({ length: memberCount }, () => new Map<bigint, OpenWatch>());
  /** Revisions that changed a key twice. A compaction at one of them makes etcd lose the first event, sooner or later. */
  readonly #ambiguousRevisions = new Set<bigint>();

  constructor(
    private readonly comparison: Comparison,
    private readonly random: Random,
  ) {
    this.#requests = new Requests(random, this.#state);
  }

  async begin(): Promise<void> {
    for (const member of this.#watches.keys()) await this.#createWatch(member, permanentWatch);
  }

  async round(): Promise<void> {
    const requests = this.#requests;
    for (let step = 0; step < stepsPerRound; step += 1) {
      if (requests.chance(5)) await this.#createWatch(this.#member(), requests.watch());
      else if (requests.chance(1)) await this.#sendIgnoredRequest(this.#member());
      else await this.#call(requests.call());
    }
    await this.#barrier();
    for (const [member, watches] of this.#watches.entries()) {
      for (const id of watches.keys()) {
        if (id !== permanentWatch.watchId && requests.chance(50)) await this.#cancelWatch(member, id);
      }
    }
    if (requests.chance(60)) await this.#compact();
  }

  #member(): number {
    return this.random.below(memberCount);
  }

  async #call(call: Call): Promise<void> {
    const state = this.#state;
    if (knownDifferences.some((difference) => difference.applies(call, state))) return;
    const exchange = await this.comparison.call(this.#member(), call);
    this.coverage.addExchange(exchange, state);
    if (typeof exchange.response === 'string') return;
    if (call.method === 'compact') state.compactRevision = call.request.revision;
    if (call.method === 'leaseGrant' && call.request.ID !== 0n) state.leases.add(call.request.ID);
    if (call.method === 'leaseRevoke') state.leases.delete(call.request.ID);
    if ('header' in exchange.response && exchange.response.header?.revision !== state.revision)
      await this.#readState();
  }

  /** Compares all keys, so that a wrong write is noticed at once. */
  async #readState(): Promise<void> {
    const { method, response } = await this.comparison.call(this.#member(), {
      method: 'range',
      request: allKeys,
    });
    if (method !== 'range' || typeof response === 'string')
      throw new Error('both servers failed to read all keys');
    this.#state.revision = response.header!.revision;
    this.#state.kvs = response.kvs;
  }

  async #watch(
    member: number,
    request: WatchRequest['requestUnion'],
    startsCompacted = false,
  ): Promise<WatchResponse[]> {
    const responses = await this.comparison.watch(member, request, startsCompacted);
    this.coverage.addControls(responses, request?.$case);
    return responses;
  }

  async #createWatch(member: number, value: WatchCreateRequest): Promise<void> {
    const { revision, compactRevision } = this.#state;
    const startsCompacted = value.startRevision > 0n && value.startRevision < compactRevision;
    const [created] = await this.#watch(member, { $case: 'createRequest', value }, startsCompacted);
    if (created === undefined || created.canceled) return;
    const { watchId } = created;
    this.#watches[member]!.set(watchId, { ...value, revision, compactRevision });
    // Both servers should ignore this request. The next barrier would show a response.
    if (value.startRevision > revision) await this.#watch(member, { $case: 'progressRequest', value: {} });
    if (!startsCompacted) return;
    // The id stays in use, and etcd reports no progress, until the client cancels the watch too.
    if (watchId !== 0n)
      await this.#watch(member, { $case: 'createRequest', value: { ...permanentWatch, watchId } });
    await this.#cancelWatch(member, watchId);
  }

  async #cancelWatch(member: number, watchId: bigint): Promise<void> {
    await this.#watch(member, { $case: 'cancelRequest', value: { watchId } });
    this.#watches[member]!.delete(watchId);
  }

  async #sendIgnoredRequest(member: number): Promise<void> {
    if (this.#requests.chance(50)) await this.#cancelWatch(member, -99n);
    else await this.#watch(member, undefined);
  }

  /** A stream reports no progress while one of its watches waits for a future revision. */
  get #waitsForFuture(): boolean {
    return this.#watches
      .flatMap((watches) => [...watches.values()])
      .some(({ startRevision }) => startRevision > this.#state.revision);
  }

  /** Compares the events of all watches. */
  async #barrier(): Promise<void> {
    do await this.#call({ method: 'put', request: put('c', 'barrier') });
    while (this.#waitsForFuture);
    for (const [member, watches] of this.#watches.entries()) {
      const received = await this.comparison.barrier(member, this.#state.revision);
      for (const { watchId, events } of received.events) {
        this.coverage.addEvents(watches.get(watchId)!, events);
        const keys = new Set(events.map(({ kv }) => kv!.key.toString('hex')));
        if (keys.size < events.length) this.#ambiguousRevisions.add(events[0]!.kv!.modRevision);
      }
    }
  }

  async #compact(): Promise<void> {
    const { revision: current, compactRevision } = this.#state;
    const back = this.#requests.chance(25) ? 0 : this.random.below(Number(current - compactRevision));
    const revision = current - BigInt(back);
    if (this.#ambiguousRevisions.has(revision)) return;
    await this.#call({ method: 'compact', request: { revision, physical: this.#requests.chance(50) } });
  }
}
