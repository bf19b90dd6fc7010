import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

/** Leases often end while clients wait for a lock. */
const shortLeases = {
  file: 'sim/lock-client.js',
  find: 'ttlSeconds = [1, 2, 4]',
  replace: 'ttlSeconds = [1]',
};
const leaseOfLockNotChecked = {
  file: 'client/recipes/lock.js',
  find: 'isFirst && !lease.ended.aborted',
  replace: 'isFirst',
};

/** Mutants of transactions, reads and watches of the versioned store. */
export const versionedStoreMutants: readonly Mutant[] = [
  {
    name: 'range-without-barrier',
    rule: 'R7: a read of the versioned store waits for a barrier',
    engine,
    edits: [
      {
        file: 'api/etcd/kv.js',
        find: 'isSerializable: request.serializable',
        replace: 'isSerializable: true',
      },
    ],
  },
  {
    name: 'transaction-runs-again',
    rule: 'R8: a copy of a transaction is recognized by its request id',
    engine,
    edits: [
      {
        file: 'state/writes/apply.js',
        find: 'result ??= state.requests.recorded(',
        replace: "if ('key' in operation) result ??= state.requests.recorded(",
      },
    ],
  },
  {
    name: 'transaction-reads-the-present',
    rule: 'versioned store: a transaction answers what it read, not what was written since',
    engine,
    edits: [
      {
        file: 'state/mvcc/transaction.js',
        find: 'return collect(operation.range, now);',
        replace: 'return collect(operation.range);',
      },
    ],
  },
  {
    name: 'deletion-counts-other-changes',
    rule: 'versioned store: a deletion within a transaction answers what it deleted, not what other operations changed',
    engine,
    edits: [
      {
        file: 'state/mvcc/transaction.js',
        find: 'isTombstone(change) && contains(operation.range, change.key)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'transaction-with-two-revisions',
    rule: 'versioned store: all changes of a transaction have one revision',
    engine,
    edits: [
      {
        file: 'state/mvcc/evaluator.js',
        find: 'put(store, operation);',
        replace: 'put(store, operation); decision.changes = (decision.changes ?? 0) + store.commit();',
      },
      {
        file: 'state/mvcc/evaluator.js',
        find: 'const changes = store.commit();',
        replace: 'const changes = (decision.changes ?? 0) + store.commit();',
      },
    ],
  },
  {
    name: 'half-a-command-shown',
    rule: 'R22: between the slices of a command, reads see the state before it',
    engine,
    detectedBy: 'state/sliced-apply',
    edits: [{ file: 'state/mvcc/store.js', find: 'at: { revision }', replace: 'at: latest' }],
  },
  {
    name: 'snapshot-of-half-a-slot',
    rule: 'R22: between the slices of a slot, a snapshot has the state before it',
    engine,
    detectedBy: 'state/sliced-apply',
    edits: [{ file: 'state/machine.js', find: 'this.#beforeSlot = this.snapshot();', replace: ';' }],
  },
  {
    name: 'progress-ahead-of-events',
    rule: 'watches: no progress is reported while a watch has not received everything',
    engine,
    // Clients take the changes so slowly that progress is often due meanwhile.
    setting: [
      {
        file: 'sim/clusters/api.js',
        find: 'share: 0.2, limitMs: 50',
        replace: 'share: 1, limitMs: 4000',
      },
      {
        file: 'sim/clusters/api.js',
        find: 'progressIntervalMs: 1000',
        replace: 'progressIntervalMs: 200',
      },
    ],
    edits: [
      {
        file: 'api/etcd/watch-feed.js',
        find: 'const revision = this.#progressOf(watchers);',
        replace: 'const { revision } = this.backend.view();',
      },
    ],
  },
  {
    name: 'revision-in-two-responses',
    rule: 'watches: all changes of a revision are in one response, because a watch resumes at the next revision',
    engine,
    edits: [
      { file: 'api/etcd/watch-feed.js', find: 'if (!isNewRevision || !isFull) {', replace: 'if (!isFull) {' },
    ],
  },
  {
    name: 'encoded-event-reused',
    rule: 'watches: only watchers of the same event share its bytes',
    engine,
    edits: [{ file: 'api/etcd/watch-wire.js', find: 'last?.event === event', replace: 'last !== undefined' }],
  },
  {
    name: 'encoded-header-reused',
    rule: 'responses: only those of the same revision share the bytes of their header',
    engine,
    edits: [
      {
        file: 'api/etcd/header.js',
        find: 'this.#last?.revision !== revision',
        replace: 'this.#last === undefined',
      },
    ],
  },
  {
    name: 'held-changes-lost',
    rule: 'watches: changes that a slow client could not take are sent later',
    engine,
    edits: [
      {
        file: 'api/etcd/watch-feed.js',
        find: 'events[0]?.change.modRevision ?? through + 1',
        replace: 'through + 1',
      },
    ],
  },
  {
    name: 'gap-after-an-installed-snapshot',
    rule: 'watches: a watch ends if the history has lost changes that it has not received',
    engine,
    // Simulated watches hardly ever stay at a replica until it installs a snapshot.
    detectedBy: 'api/etcd/watch-compaction',
    edits: [
      { file: 'api/etcd/watch-feed.js', find: 'if (watcher.next >= historyRevision)', replace: 'if (true)' },
    ],
  },
  {
    name: 'compacted-revision-without-tombstones',
    rule: 'watches: a watch from the revision of a compaction receives its deletions',
    engine,
    edits: [
      {
        file: 'api/etcd/watch.js',
        find: 'accepts: ({ change }) =>',
        replace: 'accepts: ({ change }) => (change.modRevision > compactRevision || !isTombstone(change)) &&',
      },
    ],
  },
  {
    name: 'expiry-ignores-renewals',
    rule: 'leases: a renewal that is in the log before an expiry wins',
    engine,
    // A simulation rarely shows it: a replica passes a read barrier just before it proposes an expiry.
    detectedBy: 'replica/leases/expiry',
    edits: [
      {
        file: 'state/mvcc/operation.js',
        find: 'if (store.leases.get(id)?.renewal !== renewal)',
        replace: 'if (store.leases.get(id) === undefined)',
      },
    ],
  },
  {
    name: 'expiry-counted-from-the-grant',
    rule: 'leases: each renewal begins the whole time to live again',
    engine,
    edits: [
      {
        file: 'replica/leases/expiry.js',
        find: `this.#forget(lease.id);
        const renewedMs = this.#leaseClock.now()`,
        replace: `const before = this.#deadlines.get(lease.id)?.renewedMs;
        this.#forget(lease.id);
        const renewedMs = before ?? this.#leaseClock.now()`,
      },
    ],
  },
  {
    name: 'lock-of-an-ended-lease',
    rule: 'client: a lock is received only with a key that still exists',
    engine,
    // The check of the client is off, so that the history must show the violation.
    setting: [
      shortLeases,
      // Several clients wait in line, so that a lease can end during the wait.
      {
        file: 'sim/plan.js',
        find: 'hasLocks ? { storeClients: 1, lockClients: 2 }',
        replace: 'true ? { storeClients: 1, lockClients: 6 }',
      },
      { file: 'sim/lock-client.js', find: 'if (lock.lost.aborted)', replace: 'if (false)' },
    ],
    edits: [
      { file: 'client/recipes/lock.js', find: 'return false;', replace: 'return own === undefined;' },
      leaseOfLockNotChecked,
    ],
  },
  {
    name: 'lock-without-renewals',
    rule: 'client: a lock is received only with a lease that is still renewed',
    engine,
    setting: [shortLeases],
    edits: [leaseOfLockNotChecked],
  },
];
