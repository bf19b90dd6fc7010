import type { Mutant } from './mutant.js';

const simulated = { engine: 'omnipaxos', scenario: 'seats' } as const;

const edit = (name: string, find: string, replace: string) => [
  { file: `replica/membership/${name}.js`, find, replace },
];

/** Bugs in the rules of `--auto-join`. */
export const seatMutants: readonly Mutant[] = [
  {
    ...simulated,
    name: 'silent-seat-counts-as-empty',
    rule: 'R34: a cluster is founded only after every seat has answered',
    edits: edit('seats', 'silent.length > 0', 'false'),
  },
  {
    ...simulated,
    name: 'founded-beside-data',
    rule: 'R34: a cluster is founded only if every seat is empty',
    edits: edit('seats', 'holding.length > 0', 'false'),
  },
  {
    ...simulated,
    name: 'opened-before-all-seats-joined',
    rule: 'R34: a new cluster opens only after every seat has joined it',
    edits: edit('seats', 'isComplete && add.length', 'add.length'),
  },
  {
    ...simulated,
    name: 'forming-cluster-admits-clients',
    rule: 'R34: a cluster that forms admits no client',
    edits: edit('seat-keeper', 'return !isForming(this.#options.replica.membership);', 'return true;'),
  },
  {
    ...simulated,
    name: 'founder-asks-once',
    rule: 'R34: a founder asks its peers again',
    edits: edit('seat-start', 'const confirmed = await this.#nextStep(report);', 'const confirmed = step;'),
  },
  {
    ...simulated,
    name: 'founder-not-announced',
    rule: 'R34: a founder announces itself before it asks again',
    edits: edit('seat-start', "lobby.report = { kind: 'holding', replica: undefined, stop: 'none' };", ''),
  },
  {
    ...simulated,
    name: 'empty-cluster-beside-backups',
    rule: 'seats: no empty cluster is founded beside backups',
    edits: edit('seats', 'remains.length === 0', 'true'),
  },
  {
    ...simulated,
    name: 'restored-before-all-have-the-flags',
    rule: 'seats: all seats agree on how the cluster begins',
    edits: edit('seats', 'differing.length > 0', 'false'),
  },
  {
    ...simulated,
    name: 'first-archive-restored',
    rule: 'seats: the archive that ends last is restored',
    edits: edit('restoring-seat', 'other.revision - one.revision ||', ''),
  },
  {
    ...simulated,
    name: 'unread-archive-counts-as-empty',
    rule: 'seats: a restore waits until all archives are read',
    edits: edit('restoring-seat', 'reading.length > 0', 'false'),
  },
  {
    ...simulated,
    name: 'incomplete-restore-kept',
    rule: 'seats: a seat that joins discards its incomplete restore',
    edits: edit('seat-start', 'await host.backups?.discardIncompleteRestore();', ''),
  },
  {
    ...simulated,
    name: 'failed-join-ends-the-process',
    rule: 'seats: an empty seat asks again after a failed join',
    edits: edit('seat-start', 'host.isJoinFailure(error) && !hasData', 'false'),
  },
  {
    ...simulated,
    name: 'lost-voter-kept',
    rule: 'seats: a successor takes the place of the lost voter',
    edits: edit('seats', 'remove: former', 'remove: []'),
  },
  {
    ...simulated,
    name: 'abandoned-learner-kept',
    rule: 'seats: a learner whose seat another replica has taken is removed',
    edits: edit('seats', '[abandoned, vacated.flatMap(at)]', '[vacated.flatMap(at)]'),
  },
  {
    ...simulated,
    name: 'silent-successor-removed',
    rule: 'seats: a learner is removed only if its seat reports another replica',
    edits: edit('seats', 'ids.slice(0, -keptLearners)', 'ids'),
  },
  {
    ...simulated,
    name: 'vacated-seat-keeps-its-member',
    rule: 'seats: the members of vacated seats are removed',
    edits: edit('seats', '[abandoned, vacated.flatMap(at)]', '[abandoned]'),
  },
  {
    ...simulated,
    name: 'removed-directory-blocks-its-seat',
    rule: 'seats: a start sets the directory of a removed replica aside',
    edits: edit('seat-start', 'if (this.#freesSeat(error))', 'if (false)'),
  },
  {
    ...simulated,
    name: 'removed-directory-outlives-its-process',
    rule: 'seats: a replica that learns of its removal sets its directory aside',
    edits: edit('seat-start', 'if (freesSeat)', 'if (false)'),
  },
  {
    ...simulated,
    name: 'removed-files-never-deleted',
    rule: 'seats: the files of a removed replica are deleted when its successor votes',
    edits: edit('seat-start', 'await host.deleteRemoved();', ';'),
  },
];
