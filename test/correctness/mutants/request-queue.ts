import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

export const requestQueueMutants: readonly Mutant[] = [
  {
    name: 'writes-cost-the-same',
    rule: 'Fairness: the window counts the bytes of a write',
    engine,
    detectedBy: 'sim/timing/fair-turns',
    edits: [{ file: 'replica/queue/cost.js', find: 'Math.max(bytes, work.bytes)', replace: '0' }],
  },
  {
    name: 'ranges-cost-as-gets',
    rule: 'Fairness: few ranges are scanned in one turn',
    engine,
    detectedBy: 'sim/timing/fair-turns',
    edits: [
      { file: 'replica/requests/frontend.js', find: 'Math.max(keyCost, scanCost)', replace: 'keyCost' },
    ],
  },
  {
    name: 'write-rate-for-each-replica',
    rule: 'Fairness: a write rate holds for all replicas together',
    engine,
    detectedBy: 'sim/timing/fair-turns',
    edits: [{ file: 'replica/queue/write-rates.js', find: '+= newPart *', replace: '+= 0 *' }],
  },
  {
    name: 'all-long-lists-at-once',
    rule: 'Fairness: long lists take turns',
    engine,
    detectedBy: 'api/call/memory',
    edits: [{ file: 'replica/queue/list-turn.js', find: 'throw noPlace', replace: 'return' }],
  },
];
