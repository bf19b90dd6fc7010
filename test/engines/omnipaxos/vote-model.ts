/**
 * A model of R28 with three voters, whose states can all be visited. Replica 0 leads ballot 0, and replica 2 may lead ballot 1. An entry
 * is the digit of the ballot that appended it. Any message that was sent may arrive at any later time, repeatedly or never, so the network
 * is just the highest value sent. A disk may be full or slow for ever: no step has to happen.
 */

interface Log {
  ballot: number;
  entries: string;
}

interface Replica {
  promised: number;
  memory: Log;
  disk: Log;
  isDamaged: boolean;
  decided: number;
}

interface Leader {
  isActive: boolean;
  entries: string;
  adopted: number;
  /** By replica: its durable votes under this ballot, and the reports to it. */
  votes: number[];
  reports: number[];
}

interface State {
  replicas: Replica[];
  leaders: Leader[];
  /** The longest log that any replica has decided. */
  chosen: string;
  /** One read, with the length of `chosen` when it arrived. */
  read?:
    | { ballot: number; needed: number; index: number; reports: number[]; isConfirmed: boolean }
    | undefined;
}

export type Mistake =
  | 'report before the sync'
  | 'own vote before the sync'
  | 'report of another ballot'
  | 'read ignores reports'
  | 'read trusts the decided index'
  | 'read trusts a damaged log'
  | 'damaged log drops reports';

export interface Model {
  readonly slots: number;
  readonly ballots: 1 | 2;
  readonly mistake?: Mistake;
}

type Step = (state: State) => unknown;

const ids = [0, 1, 2];
const leaderOf = (ballot: number) => 2 * ballot;
const endUnder = (log: Log, ballot: number) => (log.ballot === ballot ? log.entries.length : 0);
const newLeader = (entries: string): Leader => ({
  isActive: true,
  entries,
  adopted: entries.length,
  votes: [0, 0, 0],
  reports: [0, 0, 0],
});

function decide(state: State, replica: Replica, end: number): void {
  const entries = replica.memory.entries.slice(0, end);
  replica.decided = Math.max(replica.decided, entries.length);
  if (entries.startsWith(state.chosen)) state.chosen = entries;
  else if (!state.chosen.startsWith(entries)) throw new Error('a slot has two values');
}

function stopLeading(state: State, id: number): void {
  const leader = state.leaders[id / 2];
  if (leader) leader.isActive = false;
  if (state.read?.ballot === id / 2) state.read = undefined;
}

function* stepsOfDisk({ replicas }: State, id: number): Generator<Step> {
  const restart: Step = (state) => {
    Object.assign(state.replicas[id]!, { memory: state.replicas[id]!.disk, decided: 0 });
    stopLeading(state, id);
  };
  yield restart;
  if (id === 1)
    yield (state) => {
      Object.assign(state.replicas[id]!, { disk: { ballot: -1, entries: '' }, isDamaged: true });
      restart(state);
    };
  const { memory } = replicas[id]!;
  if (memory.ballot >= 0)
    yield (state) => {
      Object.assign(state.replicas[id]!, { disk: memory, isDamaged: false });
      state.leaders[memory.ballot]!.votes[id] = memory.entries.length;
    };
}

/** A promise follows the sync of all earlier votes. */
function* stepsOfElection({ replicas, leaders }: State, id: number): Generator<Step> {
  const { memory, disk, isDamaged, promised } = replicas[id]!;
  if (promised === 0 && memory.ballot === disk.ballot && memory.entries === disk.entries)
    yield (state) => {
      state.replicas[id]!.promised = 1;
      if (id === 0) stopLeading(state, id);
    };
  if (leaders.length > 1 || id === 2 || isDamaged || promised + replicas[2]!.promised < 2) return;
  const entries = [disk.entries, replicas[2]!.disk.entries].toSorted()[1]!;
  yield (state) => {
    state.leaders.push(newLeader(entries));
    state.replicas[2]!.memory = { ballot: 1, entries };
    if (!entries.startsWith(state.chosen)) throw new Error('a new leader lacks a decided entry');
  };
}

function* stepsOfFollower({ replicas, leaders }: State, id: number, { mistake }: Model): Generator<Step> {
  const { promised: ballot, memory, disk } = replicas[id]!;
  const leader = leaders[ballot];
  if (leader === undefined || id === leaderOf(ballot)) return;
  // An AcceptSync brings the whole log at once. After damage, that is no less than the follower has had.
  const end =
    memory.ballot === ballot ? memory.entries.length + 1 : Math.max(leader.adopted, leader.votes[id]!);
  yield (state) => (state.replicas[id]!.memory = { ballot, entries: leader.entries.slice(0, end) });
  // A repeated promise follows the sync of all earlier votes. The follower ignores earlier reports from then on.
  const mayDrop = !replicas[id]!.isDamaged || mistake === 'damaged log drops reports';
  if (mayDrop && memory.ballot === disk.ballot && memory.entries === disk.entries)
    yield (state) =>
      (state.leaders[ballot]!.reports[id] = Math.min(leader.reports[id]!, disk.entries.length));
  const own = endUnder(mistake === 'own vote before the sync' ? memory : disk, ballot);
  const reported = (mistake === 'report of another ballot' ? leaders[0]! : leader).reports[id]!;
  for (let known = 1; known <= Math.min(own, reported); known += 1)
    yield (state) => decide(state, state.replicas[id]!, known);
}

function* stepsOfLeader(
  { replicas, leaders, chosen, read }: State,
  ballot: number,
  { slots, mistake }: Model,
): Generator<Step> {
  const me = leaderOf(ballot);
  const { entries, votes, reports, adopted } = leaders[ballot]!;
  if (entries.length < slots)
    yield (state) =>
      (state.replicas[me]!.memory = { ballot, entries: (state.leaders[ballot]!.entries += String(ballot)) });
  const voted = mistake === 'report before the sync' ? entries.length : votes[me]!;
  for (const id of ids)
    if (id !== me && reports[id]! < voted) yield (state) => (state.leaders[ballot]!.reports[id]! += 1);
  const { decided } = replicas[me]!;
  if (decided < votes.toSorted()[1]!) yield (state) => decide(state, state.replicas[me]!, decided + 1);
  const index = Math.max(adopted, decided);
  const open = mistake === 'read ignores reports' ? [0, 0, 0] : reports;
  // An index that already suffices cannot become wrong.
  if (read === undefined && index < chosen.length)
    yield (state) =>
      (state.read = { ballot, needed: chosen.length, index, reports: open, isConfirmed: false });
}

/** The request of a follower is a confirmation without a vote. */
function* stepsOfRead({ replicas, read }: State, id: number, { mistake }: Model): Generator<Step> {
  const { promised, disk, decided, isDamaged } = replicas[id]!;
  if (read === undefined || id === leaderOf(read.ballot) || promised > read.ballot) return;
  yield (state) => (state.read!.isConfirmed = true);
  if (isDamaged && mistake !== 'read trusts a damaged log') return;
  const end = mistake === 'read trusts the decided index' ? decided : endUnder(disk, read.ballot);
  yield (state) => (state.read!.reports[id] = Math.min(read.reports[id]!, end));
}

function* stepsOf(state: State, model: Model): Generator<Step> {
  for (const id of ids) {
    yield* stepsOfDisk(state, id);
    if (model.ballots > 1) yield* stepsOfElection(state, id);
    yield* stepsOfFollower(state, id, model);
    yield* stepsOfRead(state, id, model);
  }
  for (const [ballot, { isActive }] of state.leaders.entries())
    if (isActive) yield* stepsOfLeader(state, ballot, model);
}

function check({ read, chosen, leaders }: State): void {
  if (read?.isConfirmed && Math.max(read.index, ...read.reports) < read.needed)
    throw new Error('a read is stale');
  if (!leaders.some(({ votes }) => votes.toSorted()[1]! >= chosen.length))
    throw new Error('a decision has no durable majority');
}

/** No step changes a log, so the copy can share the logs. */
const copyOf = ({ replicas, leaders, chosen, read }: State): State => ({
  replicas: replicas.map((replica) => ({ ...replica })),
  leaders: leaders.map((leader) => ({ ...leader, votes: [...leader.votes], reports: [...leader.reports] })),
  chosen,
  read: read && { ...read, reports: [...read.reports] },
});

/** Identifies a state in a few dozen bytes, so that millions of them fit into memory. */
function keyOf({ replicas, leaders, chosen, read }: State): string {
  const codes = [leaders.length, codeOf(chosen)];
  for (const { promised, memory, disk, isDamaged, decided } of replicas) {
    codes.push(promised, Number(isDamaged), decided);
    codes.push(memory.ballot + 1, codeOf(memory.entries), disk.ballot + 1, codeOf(disk.entries));
  }
  for (const { isActive, entries, adopted, votes, reports } of leaders)
    codes.push(Number(isActive), codeOf(entries), adopted, ...votes, ...reports);
  if (read) codes.push(read.ballot, read.needed, read.index, Number(read.isConfirmed), ...read.reports);
  return String.fromCodePoint(...codes);
}

/** The entries as binary digits after a leading 1. */
function codeOf(entries: string): number {
  let code = 1;
  for (const entry of entries) code = 2 * code + (entry === '1' ? 1 : 0);
  return code;
}

function* successorsOf(state: State, model: Model): Generator<State> {
  for (const step of stepsOf(state, model)) {
    const next = copyOf(state);
    step(next);
    check(next);
    yield next;
  }
}

/** Returns the number of states. @throws Error at a violation */
export function visitAllStates(model: Model): number {
  const empty = { ballot: 0, entries: '' };
  const replicas = ids.map(() => ({ promised: 0, memory: empty, disk: empty, isDamaged: false, decided: 0 }));
  let states: State[] = [{ replicas, leaders: [newLeader('')], chosen: '', read: undefined }];
  const seen = new Set(states.map(keyOf));
  const isNew = (state: State) => seen.size < seen.add(keyOf(state)).size;
  // Breadth first, so the violation is one that the fewest steps reach.
  while (states.length > 0) states = states.flatMap((state) => [...successorsOf(state, model)].filter(isNew));
  return seen.size;
}
