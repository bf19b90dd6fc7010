import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

/** Bugs in shortcuts. The simulator passes objects instead of bytes, so test files detect those of codecs and of HTTP/2. */
export const fastPathMutants: readonly Mutant[] = [
  {
    name: 'omni-read-index-any-promise',
    rule: 'R7: a request for the read index confirms only the ballot that its sender has promised',
    engine,
    detectedBy: 'engines/omnipaxos/read-barrier',
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'compareBallots(promised, leadership.ballot) === 0',
        replace: 'true',
      },
    ],
  },
  {
    name: 'omni-read-index-of-minority',
    rule: 'R7: a leader responds at once only if it forms a majority with the sender',
    engine,
    detectedBy: 'engines/omnipaxos/read-barrier',
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'includesMajority(core.epoch, [registry.me, from])',
        replace: 'true',
      },
    ],
  },
  {
    name: 'distance-taken-for-load',
    rule: 'batches over a long distance do not wait longer for each other',
    engine,
    detectedBy: 'engines/omnipaxos/batch-pace',
    edits: [
      {
        file: 'engines/omnipaxos/batch-pace.js',
        find: 'roundTripMs - this.#shortestMs',
        replace: 'roundTripMs',
      },
    ],
  },
  {
    name: 'sent-header-keeps-epoch',
    rule: 'R20: each header has the present epoch of its sender',
    engine,
    detectedBy: 'engines/omnipaxos/wire',
    edits: [
      {
        file: 'replicated-log/header-codec.js',
        find: 'one.configEpoch === other.configEpoch',
        replace: 'true',
      },
    ],
  },
  {
    name: 'received-header-assumed-equal',
    rule: 'R11: the identity in each header is the one that was sent',
    engine,
    detectedBy: 'engines/omnipaxos/wire',
    edits: [
      { file: 'runtime/protobuf.js', find: 'source[position + index] !== fields[index]', replace: 'false' },
    ],
  },
  {
    name: 'two-byte-number-read-as-one',
    rule: 'only a number below 128 has one byte',
    engine,
    detectedBy: 'runtime/protobuf',
    edits: [
      { file: 'runtime/protobuf.js', find: 'value < 128 && position', replace: 'value <= 128 && position' },
    ],
  },
  {
    name: 'long-input-hashed-differently',
    rule: 'R13: the hash of bytes does not depend on how they are read',
    engine,
    detectedBy: 'runtime/hash',
    edits: [
      {
        file: 'runtime/hash.js',
        find: 'view.getInt32(index, isLittle)',
        replace: 'view.getInt32(index, true)',
      },
    ],
  },
  {
    name: 'batch-transferred-to-writer',
    rule: 'a commit detaches no buffer',
    engine,
    detectedBy: 'replica/state-file/lmdb.real',
    edits: [
      {
        file: 'nodejs/lmdb/writer-thread.js',
        find: 'worker.postMessage(part);',
        replace: 'worker.postMessage(part, part.buffer instanceof ArrayBuffer ? [part.buffer] : []);',
      },
    ],
  },
  {
    name: 'shared-part-given-out-twice',
    rule: 'the memory of a batch does not change until its commit has ended',
    engine,
    detectedBy: 'replica/state-file/lmdb.real',
    edits: [
      {
        file: 'nodejs/lmdb/writer-thread.js',
        find: 'this.#freeParts.pop()',
        replace: 'this.#freeParts.at(-1)',
      },
    ],
  },
  {
    name: 'spare-writer-keeps-file',
    rule: 'a worker that passes to another table closes its file',
    engine,
    detectedBy: 'replica/state-file/lmdb.real',
    edits: [
      {
        file: 'nodejs/lmdb/writer-thread.js',
        find: 'await this.closeFile();',
        replace: '',
      },
    ],
  },
  {
    name: 'repeated-key-without-value',
    rule: 'a prefetch loads each value that its slot needs',
    engine,
    detectedBy: 'replica/state-file/cold-reads',
    edits: [
      { file: 'state/slot-prefetch.js', find: 'key === lastKey && !needsValue', replace: 'key === lastKey' },
    ],
  },
  {
    name: 'frequent-message-unchecked',
    rule: 'implausible numbers are refused in frequent messages too',
    engine,
    detectedBy: 'engines/omnipaxos/wire',
    edits: [
      {
        file: 'engines/omnipaxos/frequent-wire.js',
        find: "plausible('number', reader.number(tag))",
        replace: 'reader.number(tag)',
      },
    ],
  },
  {
    name: 'request-routed-as-similar-one',
    rule: 'only the metadata of a request may differ from that of a known one',
    engine,
    detectedBy: 'grpc-server/go-clients',
    edits: [{ file: 'grpc-server/request-decoder.js', find: 'decidesRoute(now.name)', replace: 'false' }],
  },
  {
    name: 'known-block-outlives-table',
    rule: 'a header block is recognised only while the dynamic table is unchanged',
    engine,
    detectedBy: 'grpc-server/repeated-headers',
    edits: [
      {
        file: 'grpc-server/request-decoder.js',
        find: 'this.decoder.tableVersion === this.knownVersion',
        replace: 'true',
      },
    ],
  },
  {
    name: 'short-message-outside-window',
    rule: 'a message that is written at once counts against the window of its connection',
    engine,
    detectedBy: 'grpc-server/node-http2.real',
    edits: [
      { file: 'grpc-server/message-stream.js', find: 'this.host.sendQueue.window -= bytes;', replace: '' },
    ],
  },
  {
    name: 'window-probe-never-acknowledged',
    rule: 'every ping is acknowledged',
    engine,
    detectedBy: 'grpc-server/go-clients',
    edits: [
      {
        file: 'grpc-server/probe-pace.js',
        find: 'setTimeout(this.#acknowledge, delayMs)',
        replace: 'setTimeout(() => undefined, delayMs)',
      },
    ],
  },
  {
    name: 'window-probe-delayed-in-bulk',
    rule: 'the window of a client grows without delay',
    engine,
    detectedBy: 'grpc-server/go-clients',
    edits: [{ file: 'grpc-server/connection.js', find: 'this.probes.check();', replace: '' }],
  },
  {
    name: 'put-options-ignored',
    rule: 'a put with options is left to the generated decoder',
    engine,
    detectedBy: 'api/etcd/transaction-wire',
    edits: [
      {
        file: 'api/etcd/transaction-request.js',
        find: 'reader.complete({ compares: [], success: [readPut(reader)]',
        replace: '({ compares: [], success: [readPut(reader)]',
      },
    ],
  },
  {
    name: 'moved-history-unlinked',
    rule: 'the move to a state file keeps what each change has superseded',
    engine,
    edits: [
      {
        file: 'state/mvcc/disk/builder.js',
        find: 'this.#entryOf(change), change, previous)',
        replace: 'this.#entryOf(change), change)',
      },
    ],
  },
  {
    name: 'repeated-change-counts-fully',
    rule: 'changes of one key are not throttled like those of many',
    engine,
    detectedBy: 'state/mvcc/unstored',
    edits: [{ file: 'state/mvcc/disk/unstored.js', find: '? repeatedChange : 1', replace: '? 1 : 1' }],
  },
];
