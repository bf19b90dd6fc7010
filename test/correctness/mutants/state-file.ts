import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

export const stateFileMutants: readonly Mutant[] = [
  {
    name: 'committed-key-not-in-filter',
    rule: 'R13: the filter of keys has every key that a commit adds',
    engine,
    detectedBy: 'replica/state-file/random',
    edits: [{ file: 'state/mvcc/disk/key-index.js', find: 'this.#filter.add(key);', replace: ';' }],
  },
  {
    name: 'incomplete-filter-believed',
    rule: 'R13: the filter of keys excludes none that it has not reached',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [
      {
        file: 'state/mvcc/disk/key-filter.js',
        find: 'key >= this.#nextKey',
        replace: 'this.#words.length === 0',
      },
    ],
  },
  {
    name: 'stale-lookup-reused',
    rule: 'R13: a commit ends the reuse of the last lookup',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      {
        file: 'state/mvcc/disk/stored-versions.js',
        find: 'this.deletions = deletions; this.#last = undefined;',
        replace: 'this.deletions = deletions;',
      },
    ],
  },
  {
    name: 'change-during-a-commit-evicted',
    rule: 'R13: a change during a commit stays in memory',
    engine,
    edits: [
      {
        file: 'state/mvcc/disk/unstored.js',
        find: 'this.#remainder?.newest.set(change.key, change);',
        replace: '',
      },
    ],
  },
  {
    name: 'small-changes-outrun-a-commit',
    rule: 'Limits: a slow commit slows down applying',
    engine,
    detectedBy: 'replica/state-file/commit-pace',
    edits: [{ file: 'replica/state-file/keeper.js', find: '(elapsedMs + 2000)', replace: '2000' }],
  },
  {
    name: 'prefetched-batch-taken-again',
    rule: 'R22: a batch is kept while its keys are loaded',
    engine,
    detectedBy: 'replicated-log/apply-loop',
    edits: [{ file: 'replicated-log/apply-loop.js', find: 'this.#prefetched.get(slot) ??', replace: '' }],
  },
  {
    name: 'commit-within-a-slot',
    rule: 'R22: a commit to the state file covers whole slots',
    engine,
    detectedBy: 'replica/state-file/random',
    edits: [
      {
        file: 'replica/state-file/keeper.js',
        find: 'this.options.state.isBetweenSlots ||',
        replace: 'true ||',
      },
    ],
  },
  {
    name: 'state-file-of-the-last-commit-ignored',
    rule: 'R5: a start continues after the last commit to the state file',
    engine,
    edits: [{ file: 'replica/directory/recovery.js', find: 'best?.builder.install();', replace: '' }],
  },
  {
    name: 'state-file-name-not-synced',
    rule: 'R5: a state file covers slots only when its name is durable',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      {
        file: 'storage/state-files.js',
        find: 'await this.remove(file.name); await syncDirectory(this.disk);',
        replace: '',
      },
    ],
  },
  {
    name: 'evicted-before-the-commit',
    rule: 'R15: changes stay in memory until their commit has succeeded',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      {
        file: 'replica/state-file/writer.js',
        find: 'await commitMirrored(file.table, commit.batch, [...this.copies]);',
        replace:
          'await commitMirrored(file.table, commit.batch, [...this.copies]).catch((error) => { backend.completeCommit(commit); throw error; });',
      },
    ],
  },
  {
    name: 'records-deleted-under-a-reader',
    rule: 'R12: compacted records stay while a snapshot reads them',
    engine,
    detectedBy: 'replica/state-file/random',
    edits: [
      { file: 'state/mvcc/disk/stored-versions.js', find: ', this.#held, this.#heldBefore)', replace: ')' },
    ],
  },
  {
    name: 'expired-reader-continues',
    rule: 'R12: a reader whose records are deleted fails',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      { file: 'state/mvcc/reader.js', find: 'if (!this.hold())', replace: 'if (!this.hold() && false)' },
    ],
  },
  {
    name: 'records-deleted-under-a-watcher',
    rule: 'Watches: compacted records stay while a watcher needs them',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [{ file: 'api/etcd/watch-history.js', find: 'history.followers.add(this);', replace: '' }],
  },
  {
    name: 'sweep-deletes-a-new-key',
    rule: 'R13: a compacted deletion leaves a key that was created again',
    engine,
    detectedBy: 'replica/state-file/random',
    edits: [
      {
        file: 'state/mvcc/disk/commit.js',
        find: 'entry?.modRevision === change.modRevision && entry.number === change.number',
        replace: 'true',
      },
    ],
  },
  {
    name: 'tombstone-leaves-memory-early',
    rule: 'R13: a deletion hides the stored version until it is stored itself',
    engine,
    detectedBy: 'replica/state-file/random',
    edits: [
      { file: 'state/mvcc/disk/backend.js', find: 'if (this.#unstored !== undefined) return;', replace: '' },
    ],
  },
  {
    name: 'imported-key-replaced-in-memory-only',
    rule: 'R13: an import deletes the records that it replaces',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      {
        file: 'state/mvcc/disk/commit.js',
        find: 'deleteVersion(batch, stored.addressOf(entry));',
        replace: '',
      },
    ],
  },
  {
    name: 'defragmentation-misses-commits',
    rule: 'R13: a defragmentation receives the commits during its copy',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      {
        file: 'replica/state-file/copy.js',
        find: 'of copies) await copy',
        replace: 'of []) await copy',
      },
    ],
  },
  {
    name: 'commits-outrun-a-defragmentation',
    rule: 'Liveness: a defragmentation ends under any rate of writes',
    engine,
    detectedBy: 'replica/state-file/shared-volume',
    edits: [{ file: 'replica/state-file/copy-turns.js', find: 'leastLead = 2', replace: 'leastLead = 0' }],
  },
  {
    name: 'scrub-ignores-the-digest',
    rule: 'R13: a scrub compares the records with the digest',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      { file: 'replica/state-file/scrub.js', find: 'sum.first !== 0 || sum.second !== 0', replace: 'false' },
    ],
  },
  {
    name: 'scrub-ignores-values',
    rule: 'R13: a scrub reads every value',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      { file: 'replica/state-file/scrub.js', find: 'await verifyValues(state, clock, signal);', replace: '' },
    ],
  },
  {
    name: 'deletion-exceeds-memory',
    rule: 'Limits: a request that does not fit into memory is rejected',
    engine,
    detectedBy: 'replica/state-file/keeper',
    edits: [
      { file: 'state/reads/request-memory.js', find: 'this.#bytes > this.limitBytes', replace: 'false' },
    ],
  },
  {
    name: 'kept-history-limited-again',
    rule: 'R14: after a compaction, the history gets no fixed limit again',
    engine,
    detectedBy: 'state/kept-history',
    edits: [
      {
        file: 'state/mvcc/history.js',
        find: 'if (this.currentLimits.historyBytes >= whileQuotaAllows && historyBytes < whileQuotaAllows) return;',
        replace: '',
      },
    ],
  },
  {
    name: 'last-deletion-fills-the-quota',
    rule: 'R14: a compaction frees the quota',
    engine,
    detectedBy: 'state/kept-history',
    edits: [{ file: 'state/mvcc/history.js', find: '- (this.#chunks[0]?.bytes ?? 0)', replace: '' }],
  },
  {
    name: 'count-of-another-revision',
    rule: 'Lists: a count is carried only within one revision',
    engine,
    detectedBy: 'api/etcd/page-counts',
    edits: [{ file: 'api/etcd/page-counts.js', find: '${revision} ${rangeEnd}', replace: '${rangeEnd}' }],
  },
  {
    name: 'marked-key-not-counted',
    rule: 'Lists: a count from a mark includes the last key of the page',
    engine,
    detectedBy: 'api/etcd/page-counts',
    edits: [{ file: 'api/etcd/page-counts.js', find: 'end: `${lastKey}\\0`', replace: 'end: lastKey' }],
  },
  {
    name: 'moved-keys-counted-from-a-mark',
    rule: 'Lists: a count from a mark needs all keys between it and the page',
    engine,
    detectedBy: 'api/etcd/page-counts',
    edits: [{ file: 'state/shards/ownership.js', find: '&& holding.oldest <= revision', replace: '' }],
  },
  {
    name: 'congestion-ignored',
    rule: 'Limits: applying waits while changes pile up in memory',
    engine,
    detectedBy: 'replicated-log/apply-loop',
    edits: [
      { file: 'replicated-log/apply-loop.js', find: 'if (this.#isCongested())', replace: 'if (false)' },
    ],
  },
  {
    name: 'applying-waits-for-a-full-log',
    rule: 'R15: a replica with a full disk goes on applying',
    engine,
    detectedBy: 'replica/snapshots/compactor',
    edits: [
      { file: 'replica/snapshots/compactor.js', find: '&& storage?.log.hasSpace === true', replace: '' },
    ],
  },
  {
    name: 'cold-slot-not-prefetched',
    rule: 'R22: a slot does not wait for the disk while it is applied',
    engine,
    detectedBy: 'replica/state-file/cold-reads',
    edits: [{ file: 'state/machine.js', find: 'return prefetchSlot(this.versions, commands);', replace: '' }],
  },
  {
    name: 'cold-read-outruns-its-loads',
    rule: 'R22: a long read waits for its pages without blocking',
    engine,
    detectedBy: 'replica/state-file/cold-reads',
    edits: [{ file: 'state/mvcc/disk/read-ahead.js', find: 'return due;', replace: '' }],
  },
  {
    name: 'silent-search-ends-a-transfer',
    rule: 'R12: a transfer outlasts a long search for its next chunk',
    engine,
    detectedBy: 'replica/snapshots/fetcher',
    edits: [
      {
        file: 'replica/snapshots/provider.js',
        find: 'silentMs >= keepaliveMs',
        replace: 'false',
      },
    ],
  },
  {
    name: 'cold-keys-in-long-slices',
    rule: 'R22: a deletion of keys outside the page cache runs in short slices',
    engine,
    detectedBy: 'replica/state-file/cold-reads',
    edits: [{ file: 'state/mvcc/reader.js', find: 'this.isCold ? coldKeyItems : 1', replace: '1' }],
  },
  {
    name: 'cold-snapshot-in-long-steps',
    rule: 'R22: a snapshot of keys outside the page cache is read in short steps',
    engine,
    detectedBy: 'replica/state-file/cold-reads',
    edits: [{ file: 'state/chunks/packing.js', find: 'isCold?.() === true', replace: 'false' }],
  },
  {
    name: 'cold-list-in-long-slices',
    rule: 'R22: a list of keys outside the page cache runs in short slices',
    engine,
    detectedBy: 'replica/state-file/cold-reads',
    edits: [
      {
        file: 'runtime/time-slices.js',
        find: 'const itemsPerCheck = 16;',
        replace: 'const itemsPerCheck = 256;',
      },
    ],
  },
];
