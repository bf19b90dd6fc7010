import type { Mutant } from './mutant.js';

export const batchMutants: readonly Mutant[] = [
  {
    name: 'copy-of-batch-runs',
    rule: 'R9: the copy of a batch runs none of its writes without a session',
    engine: 'omnipaxos',
    edits: [
      { file: 'state/sessions/sessions.js', find: 'return repeatedBatch;', replace: 'return undefined;' },
    ],
  },
  {
    name: 'batch-covers-only-its-first-write',
    rule: 'R9: the session of a batch covers all of its writes without a session',
    detectedBy: 'sim/repeated-batches',
    engine: 'omnipaxos',
    edits: [
      {
        file: 'state/writes/apply.js',
        find: 'session === undefined && context.batchRefusal !== undefined',
        replace: 'write.batchSession !== undefined && context.batchRefusal !== undefined',
      },
    ],
  },
  {
    name: 'copy-of-batch-undoes-command',
    rule: 'R9: the copy of a batch repeats no command of an operator',
    engine: 'omnipaxos',
    detectedBy: 'sim/repeated-batches',
    edits: [{ file: 'state/batch-order.js', find: 'last.number >= batch.number', replace: 'false' }],
  },
  {
    name: 'batches-ordered-early',
    rule: 'R14: the order of batches counts only from state version 19 on',
    engine: 'omnipaxos',
    detectedBy: 'state/batch-order',
    edits: [{ file: 'state/machine.js', find: 'state.version.ordersBatches &&', replace: '' }],
  },
  {
    name: 'acknowledged-batch-runs',
    rule: 'R9: a batch does not run after its record was dropped',
    engine: 'omnipaxos',
    detectedBy: 'replica/requests/batch-sessions',
    edits: [
      {
        file: 'state/sessions/sessions.js',
        find: "decision.refusal !== 'replies-full'",
        replace: "decision.refusal === 'expired'",
      },
    ],
  },
  {
    name: 'batch-refused-for-a-while',
    rule: 'R9: the refusal of a batch holds for all later copies',
    engine: 'omnipaxos',
    detectedBy: 'replica/requests/batch-sessions',
    edits: [
      { file: 'state/sessions/sessions.js', find: "decision.refusal !== 'replies-full'", replace: 'true' },
    ],
  },
  {
    name: 'overtaken-batch-dropped',
    rule: 'R9: writes are proposed again if their batch is refused',
    engine: 'omnipaxos',
    detectedBy: 'replica/requests/batch-sessions',
    edits: [
      { file: 'replica/requests/server-session.js', find: '!hasEnded && !isOvertaken', replace: '!hasEnded' },
    ],
  },
  {
    name: 'fence-before-batch-session',
    rule: 'R23: the fence of the first write does not affect the others of its batch',
    engine: 'omnipaxos',
    detectedBy: 'replica/requests/batch-sessions',
    edits: [
      {
        file: 'state/writes/apply.js',
        find: '&& version.numbersBatches',
        replace: '&& version.numbersBatches && !isFenced(state, write.issuer)',
      },
    ],
  },
  {
    name: 'batch-session-applied-early',
    rule: 'R14: a batch has a session only from state version 11 on',
    engine: 'omnipaxos',
    detectedBy: 'replica/requests/batch-sessions',
    edits: [{ file: 'state/writes/apply.js', find: '&& version.numbersBatches', replace: '' }],
  },
  {
    name: 'batch-session-in-identity',
    rule: 'R8: the copies of a named write are equal in any batch',
    engine: 'omnipaxos',
    detectedBy: 'replica/requests/batch-sessions',
    edits: [
      { file: 'state/writes/write-identity.js', find: 'reader.skip(commandTags.batchSession);', replace: '' },
    ],
  },
  {
    name: 'slot-without-limit',
    rule: 'R25: a slot postpones the commands beyond its limit',
    engine: 'omnipaxos',
    detectedBy: 'state/slot-cost',
    edits: [{ file: 'state/machine.js', find: 'restBytes <= 0', replace: 'false' }],
  },
  {
    name: 'slot-limited-early',
    rule: 'R14: a slot has a limit only from state version 15 on',
    engine: 'omnipaxos',
    detectedBy: 'state/slot-cost',
    edits: [{ file: 'state/machine.js', find: 'state.version.boundsSlots &&', replace: '' }],
  },
  {
    name: 'replay-without-commits',
    rule: 'R25: the replay commits when the memory is full',
    engine: 'omnipaxos',
    detectedBy: 'sim/costly-slots',
    edits: [{ file: 'replicated-log/apply-loop.js', find: 'stateMachine.makeRoom?.() ??', replace: '' }],
  },
  {
    name: 'early-value-left-behind',
    rule: 'a value that an interrupted commit has written is deleted with its version',
    engine: 'omnipaxos',
    detectedBy: 'replica/state-file/large-changes',
    edits: [
      {
        file: 'state/mvcc/disk/commit.js',
        find: 'batch.delete(sections.values + stored.addressOf(before));',
        replace: '',
      },
    ],
  },
  {
    name: 'no-room-for-stamp',
    rule: 'Limits: a batch stays within its limit with its session',
    engine: 'omnipaxos',
    detectedBy: 'replica/requests/batch-sessions',
    edits: [{ file: 'replicated-log/proposals.js', find: '(isStamped ? stampLimitBytes : 0)', replace: '0' }],
  },
  {
    name: 'history-of-compaction-limited',
    rule: 'R14: the results and digests of a released state version never change',
    engine: 'omnipaxos',
    detectedBy: 'state/sessions/recorded-results',
    edits: [{ file: 'state/writes/apply.js', find: '&& version.hasLargeStores', replace: '' }],
  },
  {
    name: 'value-with-lease-copied',
    rule: 'a put with a lease is decoded like any other',
    engine: 'omnipaxos',
    detectedBy: 'state/entry',
    edits: [
      {
        file: 'state/codec/transaction-codec.js',
        find: 'reader.decimal(putTags.lease)',
        replace: 'undefined',
      },
    ],
  },
];
