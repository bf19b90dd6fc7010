import { upgradesFrom, type Mutant } from './mutant.js';

const engine = 'paxos';

/** Mutants of snapshots and log truncation. */
export const logMutants: readonly Mutant[] = [
  {
    name: 'sessions-forgotten-in-snapshot',
    rule: 'R12: a snapshot contains the sessions',
    engine,
    edits: [
      {
        file: 'state/machine.js',
        find: 'sessions: this.#state.sessions.view(),',
        replace: `sessions: {
                ...this.#state.sessions.view(),
                size: 0,
                sum: { first: 0, second: 0 },
                entries: () => [],
            },`,
      },
    ],
  },
  {
    name: 'session-counter-forgotten-in-snapshot',
    rule: 'R8, R12: a snapshot contains the counter that issues session ids',
    engine,
    edits: [
      {
        file: 'state/snapshot/writer.js',
        find: 'nextClientId: view.sessions.nextClientId,',
        replace: 'nextClientId: view.sessions.size + 1,',
      },
    ],
  },
  {
    name: 'history-divided-anew-after-snapshot',
    rule: 'R13: what a compaction of the store drops depends on the log alone, also after the installation of a snapshot',
    engine,
    edits: [
      {
        file: 'state/mvcc/tally.js',
        find: 'chunk.hasRoom(this.limits.chunkBytes)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'copies-unknown-after-upgrade',
    rule: 'R8: a copy of a write is recognized, although a later state version hashes writes in another way',
    engine,
    // State version 2 is the last one with the earlier hash.
    setting: upgradesFrom(2),
    edits: [
      {
        file: 'state/writes/write-identity.js',
        find: 'sameHash(recorded, this.hash) || sameHash(recorded, textHashOf(this.write))',
        replace: 'sameHash(recorded, this.hash)',
      },
    ],
  },
  {
    name: 'install-drops-votes-above',
    rule: 'R5: installing a snapshot at S discards state up to S only; promises and votes above S remain',
    engine,
    edits: [
      {
        file: 'engines/paxos/peer.js',
        find: 'await this.#truncation.installSnapshot(through, installed);',
        replace: `await this.#truncation.installSnapshot(through, () => {
            this.#instances.dropAbove(through);
            installed();
        });`,
      },
      {
        file: 'engines/paxos/instances.js',
        find: `    observeSlot(slot) {`,
        replace: `    dropAbove(through) {
        for (const [slot, { acceptor, proposing }] of [...this.#instances]) {
            if (slot <= through)
                continue;
            proposing?.abort();
            this.#heldBytes -= bytesOf(acceptor);
            this.#instances.delete(slot);
        }
    }
    observeSlot(slot) {`,
      },
    ],
  },
  {
    name: 'snapshot-never-pulled',
    rule: 'snapshots: a lagging peer fetches a snapshot',
    engine,
    edits: [
      {
        file: 'replica/snapshots/fetcher.js',
        find: 'if (!this.#isFetching && !this.#closing.signal.aborted)',
        replace: 'if (this.#isFetching && !this.#closing.signal.aborted)',
      },
    ],
  },
  {
    name: 'long-record-not-joined',
    rule: 'log: a record that is longer than a frame is recovered whole',
    engine,
    // Random workloads have no batch that long.
    detectedBy: 'sim/long-values',
    edits: [{ file: 'storage/wal/long-records.js', find: 'last.pieces.push(payload);', replace: '' }],
  },
  {
    name: 'segment-allocated-before-a-header',
    rule: 'log: at most one segment lacks its header, because two look like damage',
    engine,
    detectedBy: 'storage/wal/segment-allocator',
    edits: [{ file: 'storage/wal/segment-allocator.js', find: 'this.#isOpening = true;', replace: '' }],
  },
  {
    name: 'snapshot-not-synced',
    rule: 'snapshots: a snapshot is synced before it is renamed into place',
    engine,
    edits: [
      {
        file: 'storage/snapshots/stream.js',
        find: 'await syncFile(this.file, this.name);',
        replace: '',
      },
    ],
  },
];
