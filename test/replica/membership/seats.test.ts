import { expect } from 'chai';
import {
  dueChanges,
  firstStep,
  formingObstacle,
  isSeated,
  keepsMajority,
  type EmptySeat,
  type SeatReport,
  type TakenSeat,
} from '../../../src/replica/membership/seats.js';
import type { Candidate, RestoreOffer } from '../../../src/replica/membership/restoring-seat.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { foundedBy, type Membership } from '../../../src/replicated-log/membership.js';

const empty: EmptySeat = { kind: 'empty', founder: 'a', restores: false, hasRemains: false };
const taken = (kind: TakenSeat['kind'], id = 1, stop: TakenSeat['stop'] = 'none'): TakenSeat => ({
  kind,
  replica: replicaId(id),
  stop,
});
const three = ['a', 'b', 'c'];
const surveyOf = (reports: Record<string, SeatReport | undefined>) =>
  new Map(
    Object.entries(reports).flatMap(([address, report]) => (report ? [[address, report] as const] : [])),
  );

/** @param epochs the voters of each epoch that is not over */
const membershipOf = (first: number, ...epochs: number[][]): Membership => ({
  ...foundedBy([]),
  epochs: epochs.map((voters, index) => ({
    number: first + index,
    firstSlot: 0,
    voters: voters.map(replicaId),
  })),
});

describe('the first step of an empty seat', () => {
  const answers = [
    undefined,
    empty,
    { ...empty, founder: 'b' },
    { ...empty, restores: true },
    { ...empty, hasRemains: true },
    { ...empty, offsite: 'the bucket has backups' },
    taken('holding'),
    taken('forming'),
    taken('serving'),
  ];
  const all = answers.flatMap((b) => answers.flatMap((c) => answers.map((d) => ({ b, c, d }))));

  it('founds a cluster only if every seat in use is empty and agrees, and no other has anything', () => {
    const founding = all.filter(
      (reports) => firstStep('a', empty, three, surveyOf(reports)).kind === 'found',
    );
    expect(founding).to.deep.equal([undefined, empty].map((d) => ({ b: empty, c: empty, d })));
  });

  it('never founds one at another seat than the founder', () => {
    for (const { b: a, c, d } of all)
      expect(firstStep('b', empty, three, surveyOf({ a, c, d })).kind).not.to.equal('found');
  });

  it('restores beside backups, but not beside data or silence', () => {
    const own = { ...empty, restores: true, hasRemains: true };
    expect(firstStep('a', own, three, surveyOf({ b: own, c: own })).kind).to.equal('found');
    for (const c of [undefined, taken('holding')])
      expect(firstStep('a', own, three, surveyOf({ b: own, c })).kind).to.equal('wait');
    expect(
      firstStep('a', { ...own, restores: false }, three, surveyOf({ b: empty, c: empty })).kind,
    ).to.equal('wait');
  });

  it('joins a cluster that serves in preference to one that forms', () => {
    const survey = surveyOf({ a: taken('forming'), b: taken('serving') });
    expect(firstStep('c', empty, three, survey)).to.deep.equal({ kind: 'join', endpoints: ['b'] });
  });

  it('joins a new cluster in the order of the seats', () => {
    const kinds = [undefined, empty, taken('holding')].map(
      (b) => firstStep('c', empty, three, surveyOf({ a: taken('forming'), b })).kind,
    );
    expect(kinds).to.deep.equal(['wait', 'wait', 'join']);
  });

  it('does not join from a seat that is out of use', () => {
    expect(firstStep('d', empty, three, surveyOf({ a: taken('serving') })).kind).to.equal('wait');
  });
});

describe('the seat that restores', () => {
  const end = (revision: number, fields: Partial<Candidate> = {}): Candidate => ({
    names: ['h'],
    directory: 'backups',
    isSource: true,
    hasMoment: true,
    revision,
    settingsVersion: 0,
    doubt: '',
    untilMs: revision,
    ...fields,
  });
  const seat = (candidates: Candidate[], fields: Partial<RestoreOffer> = {}): EmptySeat => ({
    ...empty,
    founder: undefined,
    restores: true,
    offer: {
      moment: 'latest',
      history: '',
      isReading: false,
      problem: '',
      missingPath: '',
      newestBackup: undefined,
      candidates,
      ...fields,
    },
  });
  const on = (founder: string, ...reports: EmptySeat[]) => reports.map((report) => ({ ...report, founder }));

  /** Returns the seats that found the cluster or, if none does, the reason of the first. */
  function outcomeOf(...reports: (SeatReport | undefined)[]): string {
    const steps = three.map((address, index) => {
      const own = reports[index];
      const others = surveyOf(Object.fromEntries(three.map((other, at) => [other, reports[at]])));
      others.delete(address);
      return own?.kind === 'empty' ? firstStep(address, own, three, others) : undefined;
    });
    const founders = three.filter((_, index) => steps[index]?.kind === 'found');
    return founders.join() || (steps[0] as { reason: string }).reason;
  }

  it('is the first of those whose archive ends last', () => {
    const ends = [0, 1, 10, 1000];
    for (const revisions of ends.flatMap((a) => ends.flatMap((b) => ends.map((c) => [a, b, c])))) {
      const last = Math.max(...revisions);
      const outcome = outcomeOf(...revisions.map((revision) => seat(revision ? [end(revision)] : [])));
      if (last === 0) expect(outcome).to.include('no member has a backup');
      else expect(outcome).to.equal(three[revisions.indexOf(last)]);
    }
  });

  it('has the later users, or the intact archive, at the same revision', () => {
    expect(outcomeOf(seat([end(9)]), seat([end(9, { settingsVersion: 2 })]), seat([]))).to.equal('b');
    expect(outcomeOf(seat([end(9, { doubt: 'cut', untilMs: 1 })]), seat([]), seat([end(9)]))).to.equal('c');
  });

  it('has the requested moment, or else ends last and reports that it lacks it', () => {
    const at = (revision: number, hasMoment: boolean) =>
      seat([end(revision, { hasMoment })], { moment: '50' });
    expect(outcomeOf(at(10, false), at(1000, false), at(50, true))).to.equal('c');
    expect(outcomeOf(at(10, false), at(40, false), at(20, false))).to.equal('b');
  });

  it('is not chosen while another may have more', () => {
    for (const [report, reason] of [
      [undefined, 'needs an answer from c'],
      [seat([], { isReading: true }), 'at c are still being read'],
      [seat([], { problem: 'permission denied' }), 'permission denied'],
      [seat([end(5)], { moment: '5' }), '--restore-at or --restore-history differ'],
      [{ ...empty, restores: true }, 'the release at c cannot compare archives'],
      [empty, 'the flags of the restore differ at c'],
      [seat([end(5, { doubt: 'cut', untilMs: 10 })]), 'at c may have had later revisions: cut'],
      [seat([end(0, { names: ['x'], hasMoment: false, doubt: 'cut', untilMs: 10 })]), 'may have had later'],
      [seat([end(11, { isSource: false })]), 'c has revision 11 in backups'],
      [{ kind: 'holding', replica: undefined, stop: 'none' }, 'c creates the cluster'],
    ] as const)
      expect(outcomeOf(seat([end(10)]), seat([]), report)).to.include(reason);
  });

  it('is never chosen among histories, but a history can have several names', () => {
    const other = seat([end(5, { names: ['x'] })]);
    expect(outcomeOf(seat([end(10)]), other, seat([end(20)]))).to.include(
      'h with revision 20 at c, x with revision 5 at b. Choose one with --restore-history',
    );
    const unwritten = seat([end(1, { names: ['x'] })]);
    expect(outcomeOf(seat([end(10)]), unwritten, seat([end(20, { names: ['y', 'h'] })]))).to.equal('c');
  });

  it('can be named, also beside unreadable backups and release 0.8.0, unless another has a later revision', () => {
    const earlierRelease = { ...empty, restores: true };
    expect(outcomeOf(...on('b', seat([], { problem: 'x' }), seat([end(10)]), earlierRelease))).to.equal('b');
    expect(outcomeOf(...on('b', seat([end(11)]), seat([end(10)]), seat([])))).to.include('--restore-at 10');
    expect(outcomeOf(...on('b', seat([]), seat([], { missingPath: 'file' }), seat([])))).to.equal(
      'file does not exist yet at b',
    );
  });
});

describe('the changes that the seats make due', () => {
  /** @param addresses a letter for each member, whose ids begin with 1 */
  function changesOf(
    membership: Membership,
    addresses: string,
    active: number[],
    behind: number[] = [],
    c?: SeatReport,
  ) {
    const view = {
      membership,
      members: Array.from(addresses, (address, index) => ({ id: replicaId(index + 1), address })),
      active: active.map(replicaId),
      promotable: active.filter((id) => !behind.includes(id)).map(replicaId),
    };
    return dueChanges(view, three, ['d', 'e'], surveyOf({ c })).map(
      ({ add, remove }) => `+${add.join()} -${remove.join()}`,
    );
  }
  const formed = membershipOf(1, [1, 2, 3]);

  it('open a new cluster in one step, when all seats have caught up', () => {
    const forming = membershipOf(0, [1]);
    expect(changesOf(forming, 'ab', [1, 2])).to.deep.equal([]);
    expect(changesOf(forming, 'abc', [1, 2, 3], [3])).to.deep.equal([]);
    expect(changesOf(forming, 'abc', [1, 2, 3])).to.deep.equal(['+2,3 -']);
  });

  it('name the seats that keep a new cluster closed', () => {
    const view = { members: [{ id: replicaId(1), address: 'a' }], active: [replicaId(1)], promotable: [] };
    expect(formingObstacle({ ...view, membership: membershipOf(0, [1]) }, three)).to.include('by b, c');
    expect(formingObstacle({ ...view, membership: formed }, three)).to.equal('');
  });

  it('replace a voter only by a learner on its seat that has caught up, and only while it is silent', () => {
    expect(changesOf(formed, 'abcc', [1, 2, 4])).to.deep.equal(['+4 -3']);
    expect(changesOf(formed, 'abc', [1, 2])).to.deep.equal([]);
    expect(changesOf(formed, 'abcc', [1, 2, 4], [4])).to.deep.equal([]);
    expect(changesOf(formed, 'abcc', [1, 2, 3, 4])).to.deep.equal([]);
    expect(changesOf(formed, 'abcx', [1, 2, 4])).to.deep.equal([]);
  });

  it('remove a learner whose seat another replica has taken', () => {
    const runs = (id: number) => ({ ...taken('serving'), replica: replicaId(id) });
    expect(changesOf(formed, 'abcc', [1, 2, 3], [], runs(3))).to.deep.equal(['+ -4']);
    expect(changesOf(formed, 'abccc', [1, 2], [], runs(5))).to.deep.equal(['+ -4']);
    expect(changesOf(formed, 'abccc', [1, 2], [], runs(4))).to.deep.equal(['+ -5']);
  });

  it('keep the last learners of a seat that does not answer, also while its lost voter still seems active', () => {
    expect(changesOf(formed, 'abcc', [1, 2, 3])).to.deep.equal([]);
    expect(changesOf(formed, 'abccc', [1, 2])).to.deep.equal([]);
    expect(changesOf(formed, 'abccccc', [1, 2])).to.deep.equal(['+ -4']);
  });

  it('remove the members of all vacated seats at once, and none at other addresses', () => {
    expect(changesOf(membershipOf(1, [1, 2, 3, 4, 5, 6]), 'abcdex', [1, 2, 3, 4])).to.deep.equal(['+ -4,5']);
  });

  it('wait for the change under way', () => {
    expect(changesOf(membershipOf(1, [1, 2], [1, 2, 3]), 'abcd', [1, 2, 3, 4])).to.deep.equal([]);
  });
});

describe('during a change of the voters', () => {
  const changing = membershipOf(1, [1, 2, 3], [1, 2, 4]);

  it('only the voters of both epochs are ready', () => {
    expect([1, 2, 3, 4].filter((id) => isSeated(changing, id))).to.deep.equal([1, 2]);
    expect(isSeated(membershipOf(0, [1], [1, 2, 3]), 1)).to.equal(false);
  });

  it('a stop needs a majority of both epochs', () => {
    const others = { b: taken('serving', 2), d: taken('serving', 4) };
    expect(keepsMajority(changing, surveyOf(others))).to.equal(false);
    expect(keepsMajority(changing, surveyOf({ ...others, c: taken('serving', 3, 'waiting') }))).to.equal(
      true,
    );
    for (const c of [taken('serving', 3, 'leaving'), taken('holding', 3)])
      expect(keepsMajority(changing, surveyOf({ ...others, c }))).to.equal(false);
  });
});
