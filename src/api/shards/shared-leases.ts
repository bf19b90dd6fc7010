import { LeaseService as service, type LeaseTimeToLiveRequest } from '../../../gen/etcdserverpb/rpc.js';
import { Spans, type SpanRequest } from '../../../gen/synod/group/v1/group.js';
import type { LeaseStep, Place, ShardCommand } from '../../../gen/synod/shard/v1/state.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { KeySet } from '../../state/auth/key-set.js';
import { oneKey } from '../../state/mvcc/key-range.js';
import type { Lease, Leases } from '../../state/mvcc/leases.js';
import type { Transaction } from '../../state/mvcc/transaction.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import { StoreRefused } from '../../state/reads/read-view.js';
import { fenceOf, nameOf, shareOf } from '../../state/shards/leases.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { rootGroup } from '../../state/shards/map.js';
import { acceptsKey, footprintOf } from '../../state/shards/ownership.js';
import { partAt, pauseAfterMs } from '../../state/shards/search.js';
import { keyRangeOf, spanOf, type Span } from '../../state/mvcc/spans.js';
import type { Call } from '../call/call.js';
import { GroupUnavailable } from '../call/errors.js';
import { unchanged } from '../call/task.js';
import { keysIn } from '../etcd/lease-keys.js';
import { isOutage } from './group-stream.js';
import { NotHere, notHereFor } from '../call/placement.js';
import type { GroupQueries } from './queries.js';
import { spanTags } from './span-lease-keys.js';

const command = (value: LeaseStep): ShardCommand => ({ kind: { $case: 'lease', value } });

type AdoptionRefusal = 'lease-not-found' | 'no-space';

const writeAttempts = 8;
const endsAtOnce = 256;
const retryMsPerLease = 0.5;
const endLimitMs = 7000;

/** The calls between groups for leases (S13 to S15). All methods reject with `CallError`. */
export class SharedLeases {
  readonly local: LocalGroup;
  /** The leases that this replica is ending. */
  readonly #begun = new Set<LeaseId>();
  #running = 0;

  constructor(readonly queries: GroupQueries) {
    this.local = queries.local;
    const { phase, state } = this.local.options;
    phase.whenOpen(() => state.changed.add(() => this.endMarked()));
    this.local.eachSecond.add(() => this.endMarked());
  }

  /** Runs a transaction after this group has adopted its leases. Only group 1 knows that a lease does not exist. */
  async withLeases<Response>(
    transaction: Transaction,
    write: () => Promise<Response>,
    { signal, session }: Pick<Call, 'signal' | 'session'>,
  ): Promise<Response> {
    const { leased } = footprintOf(transaction);
    for (let attempt = 0; attempt < writeAttempts; attempt += 1) {
      let refusal: AdoptionRefusal | undefined;
      try {
        for (const { id, key } of leased) refusal = (await this.#adopt(id, key, signal)) ?? refusal;
      } catch (error) {
        // An earlier copy in the session may have run before the keys left (S11).
        if (session === undefined || !(error instanceof NotHere)) throw error;
      }
      // The branch that is taken may need none of the refused leases.
      try {
        return await write();
      } catch (error) {
        if (!(error instanceof StoreRefused) || error.refusal !== 'lease-not-found') throw error;
        if (refusal !== undefined) throw new StoreRefused(refusal);
        // The session has recorded the refusal, so only its client can try again, with another sequence.
        if (session !== undefined) throw new NotHere(this.local.number);
      }
    }
    throw new GroupUnavailable('too many leases are ending');
  }

  /** The keys of a lease in all groups. In group 1, a read barrier must precede it. @param permitted keys that may be left out */
  async keysOf(id: LeaseId, signal: CancelSignal, permitted?: KeySet): Promise<Iterable<string>> {
    const { queries } = this;
    const spans = await this.#spansOf(id, signal);
    const ask = (span: Place): Promise<Buffer> => {
      const value: SpanRequest = {
        span,
        revision: 0,
        kind: { $case: 'keysOfLease', value: id },
        permitted: permitted && { spans: Array.from(permitted.within(keyRangeOf(span)), spanOf) },
      };
      return queries.ask(span.group, { $case: 'span', value }, signal);
    };
    return keysIn(await queries.visit(spans, ask, signal), spanTags.keys, 'utf8');
  }

  /** Returns a key of a lease that is not permitted, if any group has one. */
  async keyOutside(id: LeaseId, permitted: KeySet, signal: CancelSignal): Promise<string | undefined> {
    for (const key of await this.keysOf(id, signal, permitted))
      if (!permitted.covers(oneKey(key))) return key;
    return undefined;
  }

  async #spansOf(id: LeaseId, signal: CancelSignal): Promise<readonly Span[]> {
    const { queries } = this;
    if (this.local.number === rootGroup) {
      const lease = this.#leases()?.get(id);
      return lease ? shareOf(lease).spans : [];
    }
    const ask = (): Promise<Buffer> => queries.ask(rootGroup, { $case: 'spansOfLease', value: id }, signal);
    return Spans.decode(await queries.router.atRoot(ask, signal)).spans;
  }

  /** Returns the encoded response of group 1. */
  timeToLiveAtRoot(request: LeaseTimeToLiveRequest, signal: CancelSignal): Promise<Buffer> {
    const { router } = this.queries;
    const stub = { ...service.leaseTimeToLive, responseDeserialize: unchanged<Buffer> };
    return router.atRoot(() => router.call(rootGroup, stub, request), signal);
  }

  /** Waits for some seconds while a lease is ending. Returns whether its keys are gone. */
  async hasEnded(id: LeaseId, signal: CancelSignal): Promise<boolean> {
    const { clock } = this.local;
    for (const startMs = clock.now(); this.#leases()?.ending.has(id) === true;) {
      if (signal.aborted || clock.now() - startMs >= endLimitMs) return false;
      await clock.sleep(pauseAfterMs(clock.now() - startMs), signal);
    }
    return true;
  }

  endMarked(): void {
    const leases = this.#leases();
    if (
      leases === undefined ||
      leases.ending.size === 0 ||
      !this.local.isLeader ||
      this.local.options.closing.aborted
    )
      return;
    for (const id of leases.ending) {
      if (this.#running >= endsAtOnce) return;
      const lease = this.#begun.has(id) ? undefined : leases.get(id);
      if (lease !== undefined) void this.#end(lease);
    }
  }

  /** Only the first attempt counts towards `endsAtOnce`, so that the leases of a dead group delay no others. */
  async #end(ending: Lease): Promise<void> {
    const { local, queries } = this;
    const [lease, { closing }, startMs] = [nameOf(ending), local.options, local.clock.now()];
    const rest = shareOf(ending).spans.flatMap((span) => queries.placesOf(span));
    let revision = 0;
    const endAt = (place: Place): Promise<unknown> =>
      queries.askAt(place, 0, { $case: 'endLease', value: lease }, closing).then(
        (response) => (revision = Math.max(revision, response.revision)),
        (error: unknown) => rest.push(...queries.placesAfter(error, place)),
      );
    const attempt = (): Promise<boolean> =>
      local.tasks.attempt('end a lease', async () => {
        await Promise.all(rest.splice(0).map(endAt));
        if (rest.length > 0) throw new GroupUnavailable('some keys are left');
        await local.apply(command({ lease, span: undefined, kind: { $case: 'forget', value: revision } }));
      });
    this.#begun.add(lease.id);
    this.#running += 1;
    let hasEnded = await attempt();
    this.#running -= 1;
    this.endMarked();
    for (; !hasEnded && local.isLeader && !closing.aborted; hasEnded = await attempt())
      await local.clock.sleep(
        pauseAfterMs(local.clock.now() - startMs) + retryMsPerLease * this.#begun.size,
        closing,
      );
    this.#begun.delete(lease.id);
  }

  async #adopt(id: LeaseId, key: string, signal: CancelSignal): Promise<AdoptionRefusal | undefined> {
    const {
      local,
      queries: { router },
    } = this;
    const { sharding } = local;
    if (sharding === undefined || !acceptsKey(sharding, key)) throw notHereFor(sharding, key);
    if (this.#leases()?.accepts(id, key) === true) return undefined;
    const [holding, shard] = [partAt(sharding.holdings, key), partAt(mapOf(sharding).shards, key)];
    const span = {
      start: holding.start > shard.start ? holding.start : shard.start,
      end: holding.end < shard.end ? holding.end : shard.end,
    };
    const share = command({
      lease: { id, grant: 0, ttlSeconds: 0 },
      span,
      kind: { $case: 'share', value: true },
    });
    try {
      const { lease } = await router.atRoot(() => router.links.applyIn(rootGroup, share), signal);
      if (lease === undefined) return 'lease-not-found';
      if (local.number === rootGroup) return undefined;
      const adopt = command({ lease, span, kind: { $case: 'adopt', value: fenceOf(sharding, id) } });
      return (await local.apply(adopt)).isFull === true ? 'no-space' : undefined;
    } catch (error) {
      throw isOutage(error) ? new GroupUnavailable('the lease cannot be confirmed') : error;
    }
  }

  #leases(): Leases | undefined {
    return this.local.options.state.versions.leases;
  }
}
