import * as fc from 'fast-check';
import { expect } from 'chai';
import { ReferenceStore } from '../../../src/check/versioned/reference-store.js';
import { HashSum } from '../../../src/runtime/hash.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import type { KeyRange } from '../../../src/state/mvcc/key-range.js';
import { expireLease, renewLeases, type StoreOperation } from '../../../src/state/mvcc/operation.js';
import { emptyStore, type VersionedStore } from '../../../src/state/mvcc/store.js';
import { replyOf, type Outcome, type TransactionReply } from '../../../src/state/mvcc/transaction.js';
import {
  appendBytes,
  hashBytes,
  versionOf,
  type LeaseId,
  type Version,
} from '../../../src/state/mvcc/version.js';
import { run } from './at-once.js';
import { restored } from './restored.js';
import { leaseIds, numbers, transactions, values } from './transactions.js';

const everything: KeyRange = { key: '', end: '\0' };
const limitsOf = (historyBytes: number) => ({ historyBytes, chunkBytes: historyBytes / 64 });

type Step =
  | StoreOperation
  | { readonly kind: 'renew'; readonly id: LeaseId }
  | { readonly kind: 'restore' }
  | { readonly kind: 'sweep' };

const steps: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({ kind: fc.constant('transaction'), transaction: transactions }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('compact'), revision: numbers }) },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant('grant-lease'), id: leaseIds, ttlSeconds: numbers }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('revoke-lease'), id: leaseIds }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('renew'), id: leaseIds }) },
  { weight: 1, arbitrary: fc.constantFrom<Step>({ kind: 'restore' }, { kind: 'sweep' }) },
);

const plain = ({ key, value, createRevision, modRevision, version, lease }: Version) =>
  [key, { value, create: createRevision, mod: modRevision, version, lease }] as const;

const digestOf = (store: VersionedStore) => ({
  revision: store.revision,
  compactRevision: store.compactRevision,
  historyRevision: store.historyRevision,
  historyBytes: store.historyBytes,
  versionCount: store.versionCount,
  keyCount: store.keyCount,
  sum: [store.sum.first, store.sum.second],
  leases: [store.leases.size, store.leases.sum.first, store.leases.sum.second, store.leases.lastRenewal],
});

const flatReplies = ({ operations: replies }: TransactionReply): (readonly Version[])[] =>
  replies.flatMap(({ reply, versions }) => (reply === undefined ? [versions] : flatReplies(reply)));

function applyToReference(
  reference: ReferenceStore,
  step: Step,
): ReturnType<ReferenceStore['transact']> | undefined {
  switch (step.kind) {
    case 'transaction':
      return reference.transact(step.transaction);
    case 'compact':
      if (step.revision <= reference.compacted) return 'revision-compacted';
      if (step.revision > reference.revision) return 'revision-in-future';
      reference.compact(step.revision);
      return undefined;
    case 'grant-lease':
      if (reference.leases.has(step.id)) return 'lease-exists';
      reference.leases.add(step.id);
      return undefined;
    case 'revoke-lease':
      if (!reference.leases.has(step.id)) return 'lease-not-found';
      reference.revoke(step.id);
      return undefined;
    case 'renew':
    case 'restore':
    case 'sweep':
      return undefined;
  }
}

const applyToStore = (store: VersionedStore, step: Step): readonly [VersionedStore, unknown] => {
  switch (step.kind) {
    case 'renew':
      renewLeases(store, [step.id]);
      return [store, undefined];
    case 'restore':
      return [restored(store), undefined];
    case 'sweep':
      store.backend.sweep();
      return [store, undefined];
    default:
      return [store, run(store, step)];
  }
};

/** Compares every readable revision, and the sum of all that is kept with the one updated at each change. */
function compare(store: VersionedStore, reference: ReferenceStore): void {
  expect(store.revision).to.equal(reference.revision);
  expect(store.keyCount).to.equal(reference.keys.size);
  const oldest = Math.max(1, store.compactRevision);
  for (let revision = oldest; revision <= store.revision; revision += 1) {
    const expected = reference.range(everything, reference.keysAt(revision));
    expect(Array.from(store.range(everything, { revision }), plain), `revision ${revision}`).to.deep.equal(
      expected,
    );
  }
  const view = store.view();
  const kept = [...view.newest(), ...view.superseded()];
  const sum = new HashSum();
  for (const { key, value, createRevision, modRevision, index, version, lease } of kept)
    sum.add(
      versionOf(key, hashBytes(key), hashBytes(value), createRevision, modRevision, index, version, lease),
    );
  expect(kept).to.have.lengthOf(store.versionCount);
  expect([sum.first, sum.second]).to.deep.equal([store.sum.first, store.sum.second]);
  const expectedEvents = reference.events.filter(({ revision }) => revision >= oldest);
  const event = ({ key, modRevision }: Version) => `${modRevision} ${key}`;
  const changes = Array.from(store.changes(oldest), ({ change }) => event(change));
  expect(changes).to.deep.equal(expectedEvents.map(({ revision, key }) => `${revision} ${key}`));
  for (const [position, { change }] of [...store.changes(oldest)].entries()) {
    const rest = Array.from(store.changes(change.modRevision, change.index), (next) => event(next.change));
    expect(rest).to.deep.equal(changes.slice(position));
  }
}

describe('VersionedStore', () => {
  it('agrees with the reference for random operations, also when it is restored between them', async () => {
    const outcomes = new Set<string>();
    await fc.assert(
      fc.property(fc.array(steps, { maxLength: 25 }), fc.constantFrom(1, 2000, 1e9), (log, limitBytes) => {
        let store = emptyStore(limitsOf(limitBytes));
        let other = emptyStore(limitsOf(limitBytes));
        const reference = new ReferenceStore();
        for (const step of log) {
          const expected = applyToReference(reference, step);
          const [next, outcome] = applyToStore(store, step);
          store = next;
          if (step.kind !== 'restore') [other] = applyToStore(other, step);
          reference.compacted = Math.max(reference.compacted, store.compactRevision);
          outcomes.add(typeof outcome === 'string' ? outcome : step.kind);
          if (typeof expected === 'string' || typeof outcome === 'string') expect(outcome).to.equal(expected);
          if (step.kind === 'transaction' && typeof expected === 'object') {
            const { succeeded } = outcome as Outcome;
            expect(succeeded).to.deep.equal(expected.succeeded);
            const reply = replyOf(store, step.transaction, outcome as Outcome);
            if (reply !== undefined) {
              const found = flatReplies(reply).map((versions) => versions.map(plain));
              expect(found).to.deep.equal(expected.replies);
            }
          }
          compare(store, reference);
          expect(digestOf(store)).to.deep.equal(digestOf(other));
        }
      }),
      { numRuns: 1500 },
    );
    expect([...outcomes]).to.include.members([
      ...['transaction', 'compact', 'grant-lease', 'revoke-lease', 'restore'],
      ...['key-not-found', 'lease-not-found', 'lease-exists', 'revision-compacted', 'revision-in-future'],
    ]);
  });

  it('keeps keys and leases but no history when its revision is bumped, and agrees with the reference afterwards', async () => {
    const logs = fc.array(steps, { maxLength: 15 });
    await fc.assert(
      fc.property(logs, fc.constantFrom(1, 1e9, 2 ** 51), logs, (before, bump, after) => {
        let store = emptyStore(limitsOf(1e9));
        const reference = new ReferenceStore();
        const apply = (step: Step) => {
          applyToReference(reference, step);
          [store] = applyToStore(store, step);
        };
        before.forEach(apply);
        const { leases } = digestOf(store);
        const revision = store.revision + bump;
        store.bump(bump);
        reference.skipTo(revision);
        reference.compact(revision);
        const { size } = reference.keys;
        expect(digestOf(store)).to.deep.include({
          ...{ revision, compactRevision: revision, historyRevision: revision },
          ...{ historyBytes: 0, versionCount: size, leases },
        });
        compare(store, reference);
        after.forEach(apply);
        compare(store, reference);
        expect(digestOf(restored(store))).to.deep.equal(digestOf(store));
      }),
      { numRuns: 300 },
    );
  });

  it('keeps a view unchanged while history is compacted', () => {
    const store = emptyStore(limitsOf(1e9));
    const put = (key: string, value: string) => {
      store.put(hashBytes(key), hashBytes(value));
      store.commit();
    };
    for (let version = 0; version < 3000; version += 1) put(`k${version % 7}`, `${version}`);
    store.delete(store.get('k1')!);
    store.commit();
    const view = store.view();
    const contentOf = () => [...view.newest(), ...view.superseded()].map(plain);
    const before = contentOf();
    put('k1', 'again');
    store.compact(store.revision);
    store.backend.sweep();
    for (let version = 0; version < 3000; version += 1) put('k2', 'x');
    expect(contentOf()).to.deep.equal(before);
    expect(before).to.have.lengthOf(3001);
  });

  it('hashes appended bytes like the whole value', async () => {
    await fc.assert(
      fc.property(values, values, (one, other) => {
        expect(appendBytes(hashBytes(one), other)).to.deep.equal(hashBytes(one + other));
      }),
    );
  });
});

describe('the history', () => {
  it('stays within its limit, and older revisions count as compacted', () => {
    const store = emptyStore(limitsOf(100_000));
    for (let version = 0; version < 20_000; version += 1) {
      store.put(hashBytes(`k${version % 10}`), hashBytes('v'.repeat(version % 300)));
      store.commit();
      expect(store.historyBytes).to.be.at.most(100_000 + 10_000);
    }
    expect(store.revision).to.equal(20_001);
    expect(store.compactRevision).to.equal(store.historyRevision).and.to.be.above(19_000);
  });
});

describe('leases', () => {
  it('expire only if no renewal came first, also when the id was granted again', () => {
    const store = emptyStore(limitsOf(1e9));
    const grant: StoreOperation = { kind: 'grant-lease', id: '7', ttlSeconds: 5 };
    run(store, grant);
    const granted = store.leases.get('7')!.renewal;
    store.put(hashBytes('k'), hashBytes('v'), '7');
    store.commit();
    expect(renewLeases(store, ['7', '8'])).to.deep.equal(['7']);
    expect(atOnce(expireLease(store, '7', granted))).to.equal(false);
    expect(store.keyCount).to.equal(1);
    const renewed = store.leases.get('7')!.renewal;
    expect(atOnce(expireLease(store, '7', renewed))).to.equal(true);
    expect(store.keyCount).to.equal(0);
    run(store, grant);
    for (const stale of [granted, renewed]) expect(atOnce(expireLease(store, '7', stale))).to.equal(false);
    expect(store.leases.size).to.equal(1);
  });
});
