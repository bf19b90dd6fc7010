import type { Mutant } from './mutant.js';

/** Mutants of the checks that refuse what no healthy peer sends. Their simulations send such messages. */
export const peerMessageMutants: readonly Mutant[] = [
  {
    name: 'any-value-stored',
    rule: 'A value that cannot be applied is refused before it is stored',
    engine: 'paxos',
    hasImpostor: true,
    edits: [
      {
        file: 'engines/paxos/message-checks.js',
        find: 'checkValue(value);',
        replace: 'continue;',
      },
    ],
  },
  {
    name: 'any-value-appended',
    rule: 'A value that cannot be applied is refused before it is stored',
    engine: 'omnipaxos',
    hasImpostor: true,
    edits: [
      {
        file: 'engines/omnipaxos/message-checks.js',
        find: 'checkValue(value);',
        replace: 'continue;',
      },
    ],
  },
  {
    name: 'log-with-a-gap',
    rule: 'A log that does not continue the own one is refused',
    engine: 'omnipaxos',
    hasImpostor: true,
    // Few frames are an AcceptSync.
    setting: [
      {
        file: 'sim/faults/impostor.js',
        find: 'this.#isDue(interval.frames)',
        replace: "this.#isDue(message.kind === 'accept-sync' ? 2 : interval.frames)",
      },
    ],
    edits: [
      {
        file: 'engines/omnipaxos/message-checks.js',
        find: 'return hasGap ?',
        replace: 'return false ?',
      },
    ],
  },
  {
    name: 'vote-beyond-the-log',
    rule: 'A vote for entries that the leader does not have is refused',
    engine: 'omnipaxos',
    hasImpostor: true,
    edits: [
      {
        file: 'engines/omnipaxos/message-checks.js',
        find: 'message.acceptedEnd > log.acceptedEnd',
        replace: 'false',
      },
    ],
  },
  {
    name: 'any-log-position-recorded',
    rule: 'R6: a log position far above the known one is recorded only if the peer itself answers with it',
    engine: 'paxos',
    hasImpostor: true,
    edits: [
      {
        file: 'replicated-log/log-position.js',
        find: 'const isFarAhead = (known, { bootCounter, durableLsn }) => ',
        replace: 'const isFarAhead = (known, { bootCounter, durableLsn }) => false && ',
      },
    ],
  },
];
