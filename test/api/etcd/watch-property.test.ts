import { expect } from 'chai';
import * as fc from 'fast-check';
import type { WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { KeyRange } from '../../../src/state/mvcc/key-range.js';
import type { Transaction } from '../../../src/state/mvcc/transaction.js';
import { ranges, transactions } from '../../state/mvcc/transactions.js';
import {
  isInRange,
  ReferenceStore,
  type ReferenceEvent,
} from '../../../src/check/versioned/reference-store.js';
import { restored } from '../../state/mvcc/restored.js';
import { describeEvent, WatchedStore, type WatchingClient } from './watched-store.js';

type Step =
  | { readonly kind: 'change'; readonly transaction: Transaction }
  /** The replica lags, and installs a snapshot with these changes. */
  | { readonly kind: 'install'; readonly transactions: readonly Transaction[]; readonly compacted: number }
  | { readonly kind: 'compact'; readonly revision: number }
  | { readonly kind: 'watch'; readonly client: number; readonly range: KeyRange; readonly start: number }
  | { readonly kind: 'cancel'; readonly client: number; readonly id: number }
  | { readonly kind: 'progress'; readonly client: number }
  | { readonly kind: 'take'; readonly client: number; readonly count: number }
  | { readonly kind: 'settle' };

const clients = fc.nat({ max: 1 });
const revisions = fc.nat({ max: 30 });
const steps: fc.Arbitrary<Step> = fc.oneof(
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('change'), transaction: transactions }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('compact'), revision: revisions }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('install'),
      transactions: fc.array(transactions, { maxLength: 4 }),
      compacted: revisions,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('watch'), client: clients, range: ranges, start: revisions }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('cancel'), client: clients, id: fc.nat({ max: 3 }) }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('progress'), client: clients }) },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('take'), client: clients, count: fc.nat({ max: 5 }) }),
  },
  { weight: 6, arbitrary: fc.constant<Step>({ kind: 'settle' }) },
);

const describeExpected = ({ revision, key, before, after }: ReferenceEvent): string =>
  `${revision} ${key}${after ? `=${after.value}` : ''}${before ? ` was ${before.value}` : ''}`;

/** What one client knows of a watch. */
interface Known {
  readonly range: KeyRange;
  readonly first: number;
  /** Number of expected events received. */
  received: number;
  isOpen: boolean;
  /** Ended by a compaction. As in etcd, its cancellation by the client still gets a response. */
  awaitsCancel?: boolean;
}

/** Checks each response against the events that the reference has seen. */
class CheckedClient {
  readonly #requested: { readonly range: KeyRange; readonly start: number }[] = [];
  readonly #watches = new Map<number, Known>();

  constructor(
    private readonly client: WatchingClient,
    private readonly reference: ReferenceStore,
    private readonly seen: Set<string>,
  ) {}

  watch(range: KeyRange, start: number): void {
    this.#requested.push({ range, start });
    this.client.create(range, { startRevision: BigInt(start), prevKv: true });
  }

  cancel(id: number): void {
    this.client.cancel(BigInt(id));
  }

  requestProgress(): void {
    this.client.requestProgress();
  }

  take(count?: number): number {
    const responses = this.client.take(count);
    for (const response of responses) this.#check(response);
    return responses.length;
  }

  /** All open watches have received everything. */
  expectAll(): void {
    for (const watch of this.#watches.values()) if (watch.isOpen) this.#expectThrough(watch, Infinity);
  }

  #expected({ range, first }: Known): readonly ReferenceEvent[] {
    const events = this.reference.events.filter(
      ({ revision, key }) => revision >= first && isInRange(key, range),
    );
    // A deletion has the version from before its transaction, also if that has put the key.
    return events.map((event) => {
      const firstChange = events.find(
        ({ revision, key }) => revision === event.revision && key === event.key,
      )!;
      return event.after === undefined ? { ...event, before: firstChange.before } : event;
    });
  }

  /** Nothing up to a revision is missing. */
  #expectThrough(watch: Known, revision: number): void {
    const missing = this.#expected(watch)[watch.received];
    if (missing !== undefined) expect(missing.revision, describeExpected(missing)).to.be.above(revision);
  }

  #check({ header, watchId, created, canceled, compactRevision, events }: WatchResponse): void {
    const revision = Number(header?.revision);
    if (created) {
      const { range, start } = this.#requested.shift()!;
      const first = start === 0 ? revision + 1 : start;
      if (!canceled) this.#watches.set(Number(watchId), { range, first, received: 0, isOpen: true });
      return;
    }
    if (watchId === -1n) {
      this.seen.add('progress');
      for (const watch of this.#watches.values()) if (watch.isOpen) this.#expectThrough(watch, revision);
      return;
    }
    const watch = this.#watches.get(Number(watchId))!;
    expect(watch.isOpen || (watch.awaitsCancel && canceled && compactRevision === 0n)).to.equal(true);
    if (canceled) {
      watch.isOpen = false;
      watch.awaitsCancel = compactRevision !== 0n;
      this.seen.add(compactRevision === 0n ? 'cancelled' : 'compacted');
      // The client can go on from this revision.
      expect(Number(compactRevision)).to.be.at.most(this.reference.compacted);
      return;
    }
    expect(events).to.not.have.lengthOf(0);
    for (const event of events) {
      const next = this.#expected(watch)[watch.received];
      watch.received += 1;
      const isCompacted = event.prevKv === undefined && next!.revision <= this.reference.compacted;
      expect(describeEvent(event)).to.equal(
        describeExpected(isCompacted ? { ...next!, before: undefined } : next!),
      );
    }
    this.#expectThrough(watch, revision);
  }
}

describe('watches', () => {
  it('receive each event once, in order and without a gap, and progress only behind the events', async () => {
    const seen = new Set<string>();
    await fc.assert(
      fc.property(
        fc.array(steps, { maxLength: 60, size: 'max' }),
        fc.constantFrom(150, 1000, 1e6),
        (log, unsentLimitBytes) => {
          const store = new WatchedStore({ progressIntervalMs: 1000, unsentLimitBytes });
          const reference = new ReferenceStore();
          const both = [0, 1].map(() => new CheckedClient(store.open(), reference, seen));
          const compact = (revision: number) => {
            store.compact(revision);
            reference.compacted = store.versions.compactRevision;
          };
          for (const step of log) {
            switch (step.kind) {
              case 'change':
                reference.transact(step.transaction);
                store.run({ kind: 'transaction', transaction: step.transaction });
                break;
              case 'install': {
                const { versions, stateChanged } = store;
                // The watches miss the changes before the snapshot.
                const lagging = restored(versions);
                store.versions = lagging;
                for (const transaction of step.transactions) {
                  reference.transact(transaction);
                  store.runSilently({ kind: 'transaction', transaction });
                }
                store.runSilently({ kind: 'compact', revision: step.compacted });
                reference.compacted = store.versions.compactRevision;
                stateChanged.emit();
                break;
              }
              case 'compact':
                compact(step.revision);
                break;
              case 'watch':
                both[step.client]!.watch(step.range, step.start);
                break;
              case 'cancel':
                both[step.client]!.cancel(step.id);
                break;
              case 'progress':
                both[step.client]!.requestProgress();
                break;
              case 'take':
                both[step.client]!.take(step.count);
                break;
              case 'settle':
                store.settle();
            }
            expect(store.versions.revision).to.equal(reference.revision);
          }
          do store.settle();
          while (both.map((client) => client.take()).some((count) => count > 0));
          for (const client of both) client.expectAll();
        },
      ),
      { numRuns: 1000 },
    );
    expect([...seen]).to.have.members(['progress', 'cancelled', 'compacted']);
  });
});
