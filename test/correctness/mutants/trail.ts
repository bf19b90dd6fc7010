import type { Mutant } from './mutant.js';

const simulated = (name: string, rule: string, file: string, find: string, replace: string): Mutant => ({
  name,
  rule: `R31: ${rule}`,
  engine: 'omnipaxos',
  hasTrails: true,
  edits: [{ file: `${file}.js`, find, replace }],
});

export const trailMutants: readonly Mutant[] = [
  simulated(
    'snapshot-ahead-of-the-trail',
    'the trail is on disk before a snapshot or commit covers its slots',
    'replica/wiring',
    'syncTrail: () => trail?.sync(),',
    'syncTrail: () => undefined,',
  ),
  simulated(
    'gap-not-declared',
    'slots that a member has not recorded lie in a declared gap',
    'trail/writer',
    'else if (after.slot >= nextSlot)',
    'else if (after.slot >= nextSlot && this.#file === undefined)',
  ),
  {
    ...simulated(
      'torn-slot-counts-as-complete',
      'the replay completes a slot of which a crash has left a part',
      'trail/writer',
      'lines.slice(writtenLines)',
      '(writtenLines > 0 ? [] : lines)',
    ),
    // Few simulated crashes cut a file between two records of one slot.
    detectedBy: 'trail/files',
  },
  simulated(
    'replay-repeats-records',
    'the replay skips the records that are written',
    'trail/writer',
    'lines.slice(writtenLines)',
    'lines',
  ),
  {
    ...simulated('delay-not-recorded', '', 'trail/writer', 'this.#text += preface', "this.#text += ''"),
    rule: 'R32: a member records when it has applied a change, if that differs from its proposal',
  },
  simulated(
    'batch-has-one-author',
    'each command of a batch has its own caller',
    'trail/recorder',
    'open.authors.callers[open.position]',
    'open.authors.callers[0]',
  ),
  {
    ...simulated(
      'relay-is-the-author',
      'a call that is passed on to another group keeps its caller',
      'api/shards/remote-clients',
      'caller: callerOf(call)',
      'caller: undefined',
    ),
    groups: 3,
  },
  {
    ...simulated(
      'moved-key-recorded-again',
      'only the group that has made a change records it',
      'trail/recorder',
      'this.#open === undefined || change.origin !== undefined',
      'this.#open === undefined',
    ),
    groups: 3,
  },
];
