import type { Mutant } from './mutant.js';

const engine = 'paxos';
const file = 'engines/paxos/paxos-log.js';
const detectedBy = 'engines/paxos/submission';

/** Mutants of the batches that a replica of `paxos` leaves to a peer. */
export const submissionMutants: readonly Mutant[] = [
  {
    name: 'losing-batch-never-submitted',
    rule: 'a distant member writes within ten round trips under any load at the others',
    engine,
    detectedBy: 'sim/timing/paxos-distances',
    edits: [{ file, find: 'lostSlots >= submitAfterSlots', replace: 'false' }],
  },
  {
    name: 'submitted-batch-refused',
    rule: 'R15: a full disk rejects only writes that no peer can decide',
    engine,
    detectedBy,
    edits: [{ file, find: 'submission.hasLeft ? unknownOutcome : noSpace', replace: 'noSpace' }],
  },
  {
    name: 'submitted-batch-overtakes',
    rule: 'R9: without a fault, the batches of a replica keep their order',
    engine,
    detectedBy,
    edits: [{ file, find: 'await this.#loop.whenApplied(this.#lastWonSlot);', replace: '' }],
  },
  {
    name: 'settled-batch-takes-its-turn',
    rule: 'R12: a settled batch is not proposed again',
    engine,
    detectedBy,
    edits: [{ file, find: 'own?.isOpen() === false', replace: 'false' }],
  },
  {
    name: 'submitted-batch-outlives-snapshot',
    rule: 'R12: a batch that a snapshot may cover is not proposed again',
    engine,
    detectedBy,
    edits: [{ file, find: 'if (!submission.hasLeft)', replace: '' }],
  },
];
