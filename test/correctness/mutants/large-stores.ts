import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

/** Key counts, deferred deletions, the memory of requests, sparse segments and the backlog. */
export const largeStoreMutants: readonly Mutant[] = [
  {
    name: 'count-ignores-recent-changes',
    rule: 'Lists: a count of the file is corrected by the changes since',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [{ file: 'state/mvcc/reader.js', find: 'count += addedKeys *', replace: 'count += 0 *' }],
  },
  {
    name: 'count-ignores-moved-versions',
    rule: 'Lists: a moved version counts at the revision of its write',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [
      {
        file: 'state/mvcc/reader.js',
        find: 'if (change.origin !== undefined) return undefined;',
        replace: '',
      },
    ],
  },
  {
    name: 'wrong-key-counts-believed',
    rule: 'R13: the counts of a state file add up to its keys',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [{ file: 'state/mvcc/disk/key-counts.js', find: '|| keysIn(spans) !== keyCount', replace: '' }],
  },
  {
    name: 'file-converted-under-a-held-version',
    rule: 'R14: a state file keeps its form until the state version is raised',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [
      {
        file: 'replica/state-file/writer.js',
        find: 'upkeepLimit, state.version.hasSummarizedKeys',
        replace: 'upkeepLimit, true',
      },
    ],
  },
  {
    name: 'conversion-skips-the-index',
    rule: 'Limits: a converted span has the summaries of its keys',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [
      {
        file: 'state/mvcc/disk/span-update.js',
        find: 'stored.index.put(this.batch, stored.at(entry), entry.number, true);',
        replace: '',
      },
    ],
  },
  {
    name: 'missing-record-taken-for-compacted',
    rule: 'R13: a current key without its record is damage',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [
      { file: 'state/mvcc/disk/stored-versions.js', find: 'throw isNewest ?', replace: 'throw false ?' },
    ],
  },
  {
    name: 'value-takes-a-further-page',
    rule: 'Limits: a long value fills whole pages',
    engine,
    detectedBy: 'replica/state-file/summarized-keys',
    edits: [{ file: 'state/mvcc/disk/record.js', find: 'return fillsPages &&', replace: 'return false &&' }],
  },
  {
    name: 'writes-wait-for-a-large-commit',
    rule: 'Limits: short writes go on during the commit of a large deletion',
    engine,
    detectedBy: 'replica/state-file/commit-pace',
    edits: [{ file: 'replica/state-file/keeper.js', find: '- (this.#running?.commits ?? 0)', replace: '' }],
  },
  {
    name: 'long-slot-begins-without-room',
    rule: 'Limits: a large command waits until memory has room',
    engine,
    detectedBy: 'replicated-log/apply-loop',
    edits: [
      {
        file: 'replicated-log/apply-loop.js',
        find: 'longSlot?.hasBegun !== true',
        replace: 'longSlot === undefined',
      },
    ],
  },
  {
    name: 'large-requests-not-added-up',
    rule: 'Limits: large requests share one budget',
    engine,
    detectedBy: 'api/call/memory',
    edits: [{ file: 'runtime/waiting-pool.js', find: 'otherBytes + bytes <= limitBytes', replace: 'true' }],
  },
  {
    name: 'memory-of-a-cancelled-list-kept',
    rule: 'Limits: a cancelled response frees its memory',
    engine,
    detectedBy: 'api/call/memory',
    edits: [{ file: 'api/call/memory.js', find: '() => memory.release()', replace: '() => {}' }],
  },
  {
    name: 'stalled-list-keeps-its-memory',
    rule: 'Limits: a client that does not read blocks no other',
    engine,
    detectedBy: 'api/call/memory',
    edits: [{ file: 'runtime/waiting-pool.js', find: 'holder.end();', replace: ';' }],
  },
  {
    name: 'small-requests-pass-a-large-one',
    rule: 'Limits: requests get memory in turn',
    engine,
    detectedBy: 'state/reads/request-memory',
    edits: [{ file: 'runtime/waiting-pool.js', find: 'this.#blocked = waiter;', replace: '' }],
  },
  {
    name: 'sparse-segment-on-a-full-disk',
    rule: 'R15: segments are allocated if the disk may soon be full',
    engine,
    detectedBy: 'storage/wal/sparse-segments',
    edits: [{ file: 'storage/wal/segment-allocator.js', find: '>= sparse.leastFreeBytes', replace: '>= 0' }],
  },
  {
    name: 'zeros-before-long-frames',
    rule: 'Limits: long frames are written once',
    engine,
    detectedBy: 'storage/wal/sparse-segments',
    edits: [{ file: 'storage/wal/segment-files.js', find: 'if (isSparse)', replace: 'if (false)' }],
  },
  {
    name: 'floor-raised-before-the-state-is-durable',
    rule: 'R24: the engine moves past fetched slots only when the state is durable',
    engine,
    detectedBy: 'sim/backlog',
    edits: [{ file: 'replica/snapshots/log-receiver.js', find: '|| !(await cover(through))', replace: '' }],
  },
  {
    name: 'voters-forgotten-ahead-of-the-engine',
    rule: 'R24: the engine reaches a change of the members before the state applies it',
    engine,
    detectedBy: 'sim/backlog',
    edits: [{ file: 'replica/snapshots/log-receiver.js', find: 'await this.finish();', replace: '' }],
  },
  {
    name: 'backlog-without-a-limit',
    rule: 'Limits: a backlog ends at the size of a snapshot',
    engine,
    detectedBy: 'sim/backlog',
    edits: [{ file: 'replica/snapshots/backlog.js', find: '> snapshotBytes', replace: '> Infinity' }],
  },
  {
    name: 'backlog-for-members-that-follow',
    rule: 'Limits: only a member that lacks truncated slots gets a backlog',
    engine,
    detectedBy: 'replica/snapshots/backlog',
    edits: [{ file: 'replica/snapshots/backlog.js', find: '|| decidedEnd > through', replace: '' }],
  },
  {
    name: 'transfer-keeps-the-log-in-memory',
    rule: 'Limits: the writes during a transfer go to the backlog',
    engine,
    detectedBy: 'sim/backlog',
    edits: [
      { file: 'replica/snapshots/compactor.js', find: 'isKept ? wanted :', replace: 'false ? wanted :' },
    ],
  },
  {
    name: 'backlog-crowds-the-disk',
    rule: 'R15: a backlog leaves room on the disk',
    engine,
    detectedBy: 'sim/backlog',
    edits: [
      {
        file: 'replica/snapshots/backlog.js',
        find: 'freeBytes >= leastFreeBytes + files.bytesFrom(0)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'damaged-backlog-sent-again',
    rule: 'R24: a damaged backlog gives way to a snapshot',
    engine,
    detectedBy: 'sim/backlog',
    edits: [{ file: 'storage/backlog-files.js', find: 'crc32(content) !== crc', replace: 'false' }],
  },
  {
    name: 'backlog-under-a-held-version',
    rule: 'R14: a backlog needs state version 12',
    engine,
    detectedBy: 'sim/backlog',
    edits: [{ file: 'replica/snapshots/backlog.js', find: 'version.hasBacklog &&', replace: '' }],
  },
  {
    name: 'fetched-command-not-checked',
    rule: 'R24: fetched commands are checked before any is applied',
    engine,
    detectedBy: 'replica/snapshots/log-part',
    edits: [
      { file: 'replica/snapshots/log-receiver.js', find: 'values.forEach(batchCheck(state));', replace: '' },
    ],
  },
  {
    name: 'deferred-deletion-ends-later-puts',
    rule: 'R13: a deferred deletion ends only earlier versions',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [
      { file: 'state/mvcc/range-deletion.js', find: 'newest.modRevision < record.revision &&', replace: '' },
    ],
  },
  {
    name: 'deferred-tombstone-skipped-by-a-put',
    rule: 'R13: a put links to the tombstone of a deferred deletion',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [{ file: 'state/mvcc/disk/commit.js', find: 'this.#writeTombstone(superseded);', replace: '' }],
  },
  {
    name: 'deferred-deletion-swept',
    rule: 'A compaction keeps the versions whose tombstones are not written',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [
      {
        file: 'state/mvcc/disk/backend.js',
        find: 'neededRevision, this.#firstDeferredRevision()',
        replace: 'neededRevision',
      },
    ],
  },
  {
    name: 'deferred-deletion-swept-after-a-start',
    rule: 'A start keeps the versions whose tombstones are not written',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [
      {
        file: 'state/mvcc/disk/stored-versions.js',
        find: 'deletions[0]?.record.revision ?? Infinity',
        replace: 'Infinity',
      },
    ],
  },
  {
    name: 'deferred-deletion-counted',
    rule: 'Lists: a count leaves out the keys of a deferred deletion',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [
      { file: 'state/mvcc/reader.js', find: 'isCounted ? this.#counts', replace: 'true ? this.#counts' },
    ],
  },
  {
    name: 'deferred-deletion-stays-leased',
    rule: 'A lease loses the keys of a deferred deletion',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [{ file: 'state/mvcc/leases.js', find: 'this.isAttached?.(key, id) !== false', replace: 'true' }],
  },
  {
    name: 'deferred-deletion-chunk-evicted',
    rule: 'R13: the state file receives the chunk of a deferred deletion',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [
      {
        file: 'state/mvcc/history.js',
        find: '(rest[position + 1]?.firstRevision ?? Infinity) > revision + 1',
        replace: 'chunk === this.#last',
      },
    ],
  },
  {
    name: 'deletion-deferred-under-a-held-version',
    rule: 'R14: a deferred deletion needs state version 13',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [{ file: 'state/machine.js', find: '= version.defersDeletions', replace: '= true' }],
  },
  {
    name: 'list-tail-without-a-hold',
    rule: 'Lists: the state file keeps the revision of a response that is being sent',
    engine,
    detectedBy: 'api/etcd/long-lists',
    edits: [
      {
        file: 'state/mvcc/disk/later-reader.js',
        find: '!stored.hold(revision + 1, this.#horizon)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'list-tail-beyond-its-limit',
    rule: 'Lists: the key after the limit is not sent',
    engine,
    detectedBy: 'api/etcd/long-lists',
    edits: [{ file: 'api/etcd/range.js', find: 'if (this.#selectedCount <= this.#limit)', replace: '' }],
  },
  {
    name: 'stateless-log-unlimited',
    rule: 'R12: a replica without a state holds a limited log',
    engine,
    detectedBy: 'sim/backlog',
    edits: [{ file: 'engines/omnipaxos/peer.js', find: '&& options.isSaturated?.() !== true', replace: '' }],
  },
  {
    name: 'stateless-replica-leads',
    rule: 'R12: a replica without a state is no candidate',
    engine,
    detectedBy: 'sim/backlog',
    edits: [{ file: 'replica/engine/omnipaxos-engine.js', find: '=> hasState() &&', replace: '=>' }],
  },
  {
    name: 'watched-deletion-unlimited',
    rule: 'A watch holds no more keys of a deletion than a request may',
    engine,
    detectedBy: 'replica/state-file/deferred-deletions',
    edits: [{ file: 'api/etcd/watch-feed.js', find: 'batch.deletedBytes <= limitBytes', replace: 'true' }],
  },
  {
    name: 'list-tail-read-cold',
    rule: 'Lists: the end of a long one is loaded on another thread',
    engine,
    detectedBy: 'replica/state-file/cold-reads',
    edits: [{ file: 'state/mvcc/disk/stored-versions.js', find: 'places.length > 0', replace: 'false' }],
  },
];
