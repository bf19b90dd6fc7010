/**
 * The rules of `--auto-join`. Each address in `--peers` is a seat. A seat outlasts its replicas: a process that finds its directory empty
 * joins under a new id, and the voters give it the place of the former replica at that address.
 *
 * Only one seat, the founder, ever creates a cluster, and only if every other seat has answered that it is empty. These answers can be
 * out of date, so safety does not rest on them. The new cluster has a random id, and stays closed to clients until every seat has joined
 * it with an empty directory (R34). A restore takes the same path, so only the founder needs the backup.
 * restoring-seat.ts chooses that founder.
 *
 * This file only decides. seat-start.ts and seat-keeper.ts ask the peers, and act.
 */
import type { ReplicaId } from '../../replicated-log/ids.js';
import {
  includesMajority,
  isSettled,
  latestEpoch,
  neededReplicas,
  type Membership,
} from '../../replicated-log/membership.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import type { VoterChange } from './operations.js';
import { chooseRestorer, type RestoreOffer } from './restoring-seat.js';

/** With fewer, the loss of one directory would stop the cluster. */
export const leastSeats = 3;

export interface Roster {
  /** The addresses that are in use. */
  readonly seats: readonly string[];
  /** The other addresses of `--peers`. The members there are removed. */
  readonly vacated: readonly string[];
  /** Whether all pods are meant to stop. Never rejects. */
  readonly isEnding: () => Promise<boolean>;
}

/** @throws Error if the roster cannot be read now */
export type ReadRoster = () => Promise<Roster>;

/** How a cluster is to begin. All seats must agree on it, because their settings can change one after the other. */
export interface FoundingPlan {
  /** The address of the seat that creates the cluster. Undefined if that is the seat whose archive ends last. */
  readonly founder: string | undefined;
  readonly restores: boolean;
}

export interface EmptySeat extends FoundingPlan {
  readonly kind: 'empty';
  /** Whether it has backups, or the directory of a removed replica. Either shows that a cluster has existed. */
  readonly hasRemains: boolean;
  /** Why there may be backups elsewhere, such as in a bucket. These count as remains. */
  readonly offsite?: string | undefined;
  /** Undefined without a restore, and for a seat of release 0.8.0. */
  readonly offer?: RestoreOffer | undefined;
}

export interface TakenSeat {
  /** A seat that is `serving` or `forming` can admit a new replica. One that is `holding` only has data. */
  readonly kind: 'serving' | 'forming' | 'holding';
  /** Undefined while it creates the cluster, and for a replica without `--auto-join`. */
  readonly replica: ReplicaId | undefined;
  /** `waiting`: it was asked to stop, but is still needed. `leaving`: it may stop at any moment. */
  readonly stop: 'none' | 'waiting' | 'leaving';
}

export type SeatReport = EmptySeat | TakenSeat;

/** The reports of the other seats, by address. A seat that has not answered is absent. */
export type Survey = ReadonlyMap<string, SeatReport>;

/** Whether the founder is still the only voter that counts. */
export const isForming = ({ epochs: [first] }: Membership): boolean =>
  first?.number === 0 && first.voters.length === 1;

/** Whether a replica can make up for the failure of another one. */
export const isSeated = (membership: Membership, id: number): boolean =>
  !isForming(membership) && membership.epochs.every(({ voters }) => voters.some((voter) => voter === id));

export type FirstStep =
  | { readonly kind: 'found' }
  | { readonly kind: 'join'; readonly endpoints: readonly string[] }
  | { readonly kind: 'wait'; readonly reason: string };

const wait = (reason: string): FirstStep => ({ kind: 'wait', reason });

const addressesWith = (survey: Survey, test: (report: SeatReport) => boolean): string[] =>
  [...survey].filter(([, report]) => test(report)).map(([address]) => address);

/**
 * Decides what a process with an empty directory does.
 * @param seats those that are in use. The survey can include others, whose data counts too.
 */
export function firstStep(
  address: string,
  own: EmptySeat,
  seats: readonly string[],
  survey: Survey,
): FirstStep {
  if (!seats.includes(address)) return wait(`${address} is not among the ${seats.length} members`);
  const serving = addressesWith(survey, ({ kind }) => kind === 'serving');
  if (serving.length > 0) return { kind: 'join', endpoints: serving };
  const forming = addressesWith(survey, ({ kind }) => kind === 'forming');
  if (forming.length > 0) {
    // The seats join in their order, so that the ids of a new cluster are those of `--peers`.
    const earlier = seats.slice(0, seats.indexOf(address));
    const next = earlier.find((seat) => (survey.get(seat)?.kind ?? 'empty') === 'empty');
    return next === undefined ? { kind: 'join', endpoints: forming } : wait(`${next} joins first`);
  }
  const all: Survey = new Map([...survey, [address, own]]);
  const obstacle = foundingObstacle(own, seats, all);
  if (obstacle !== undefined) return wait(obstacle);
  const founder = chooseRestorer(offersIn(all), seats, own.founder);
  if (founder.kind === 'wait') return founder;
  return founder.address === address ? { kind: 'found' } : wait(`${founder.address} creates the cluster`);
}

export function offersIn(survey: Survey): Map<string, RestoreOffer> {
  const offers = new Map<string, RestoreOffer>();
  for (const [address, report] of survey)
    if (report.kind === 'empty' && report.offer !== undefined) offers.set(address, report.offer);
  return offers;
}

function foundingObstacle(plan: FoundingPlan, seats: readonly string[], all: Survey): string | undefined {
  const [creating] = addressesWith(
    all,
    (report) => report.kind === 'holding' && report.replica === undefined,
  );
  if (creating !== undefined) return `${creating} creates the cluster`;
  const holding = addressesWith(all, ({ kind }) => kind !== 'empty');
  if (holding.length > 0)
    return `there is data at ${holding.join(', ')}, but no majority serves. If it is lost for good, see docs/operate/troubleshooting.md#lost-majority`;
  const silent = seats.filter((seat) => !all.has(seat));
  if (silent.length > 0) return `a new cluster needs an answer from ${silent.join(', ')}`;
  if (plan.founder !== undefined && !seats.includes(plan.founder))
    return `the founder ${plan.founder} is not among the members`;
  const earlier = addressesWith(all, (report) => report.kind === 'empty' && report.restores && !report.offer);
  if (plan.founder === undefined && earlier.length > 0)
    return `the release at ${earlier.join(', ')} cannot compare archives. Upgrade it, or give all members --restore-on with the one whose archive ends last`;
  const differing = addressesWith(
    all,
    (report) =>
      report.kind === 'empty' && (report.founder !== plan.founder || report.restores !== plan.restores),
  );
  if (differing.length > 0) return `--peers or the flags of the restore differ at ${differing.join(', ')}`;
  return plan.restores ? undefined : remainsObstacle(all);
}

function remainsObstacle(all: Survey): string | undefined {
  for (const [address, report] of all)
    if (report.kind === 'empty' && report.offsite !== undefined)
      return `${address} does not rule out backups elsewhere: ${report.offsite}`;
  const remains = addressesWith(all, (report) => report.kind === 'empty' && report.hasRemains);
  if (remains.length === 0) return undefined;
  return `backups or files of an earlier cluster remain at ${remains.join(', ')}, or the backup directory there cannot be read. Restore with --restore-from, or move them away to begin without data`;
}

/** What a voter knows about the members. */
export interface SeatView {
  readonly membership: Membership;
  /** In the order of their ids. */
  readonly members: readonly Member[];
  /** The members that were in contact lately. */
  readonly active: readonly ReplicaId[];
  /** The members that have caught up. */
  readonly promotable: readonly ReplicaId[];
}

/** Of the silent learners at a seat that does not answer, so many stay. A cluster has room for only so many replicas. */
const keptLearners = 3;

/** Those that share their address with another member. A start that fails after its registration leaves one. */
export function silentRivals({ membership, members, active }: SeatView): Member[] {
  const { voters } = latestEpoch(membership);
  const isShared = (member: Member): boolean =>
    members.some((other) => other !== member && other.address === member.address);
  return members.filter(
    (member) => isShared(member) && !voters.includes(member.id) && !active.includes(member.id),
  );
}

/**
 * Only the seat itself knows which replica runs there, and one that is removed by mistake may stay out for good. Contact proves
 * nothing, because a replica counts as active for a moment after its successor has registered. Neither does the order of the ids,
 * because the registration of a failed start can be decided after that of the next one.
 */
function abandonedLearners(view: SeatView, seat: string, report: SeatReport | undefined): ReplicaId[] {
  const learners = silentRivals(view).filter(({ address }) => address === seat);
  const ids = learners.map(({ id }) => id);
  const occupant = report?.kind === 'empty' ? undefined : report?.replica;
  return occupant === undefined ? ids.slice(0, -keptLearners) : ids.filter((id) => id !== occupant);
}

/**
 * The changes that bring the members closer to one voter on each seat. Each must still pass the checks of R18. Members at other
 * addresses are never touched, and no voter is removed merely because it is silent.
 * @param vacated the seats that are out of use
 * @param survey answers that were given after all members of the view had registered
 */
export function dueChanges(
  view: SeatView,
  seats: readonly string[],
  vacated: readonly string[],
  survey: Survey,
): VoterChange[] {
  const { membership, members, active, promotable } = view;
  if (!isSettled(membership)) return [];
  const { voters } = latestEpoch(membership);
  const at = (seat: string): ReplicaId[] =>
    members.filter(({ address }) => address === seat).map(({ id }) => id);
  const successions = seats.flatMap((seat): VoterChange[] => {
    const former = at(seat);
    const newest = former.pop();
    if (newest === undefined || voters.includes(newest) || !promotable.includes(newest)) return [];
    return former.some((id) => active.includes(id)) ? [] : [{ add: [newest], remove: former }];
  });
  const abandoned = seats.flatMap((seat) => abandonedLearners(view, seat, survey.get(seat)));
  const removals = [abandoned, vacated.flatMap(at)]
    .filter((remove) => remove.length > 0)
    .map((remove) => ({ add: [], remove }));
  if (!isForming(membership)) return [...successions, ...removals];
  // All seats begin to vote in one step, which opens the cluster to clients.
  const add = successions.flatMap((change) => change.add);
  const isComplete = seats.every((seat) => at(seat).some((id) => voters.includes(id) || add.includes(id)));
  return isComplete && add.length > 0 ? [{ add, remove: [] }, ...removals] : removals;
}

/** Names the seats for which a new cluster waits; empty if there are none. */
export function formingObstacle({ membership, members, active }: SeatView, seats: readonly string[]): string {
  const present = members.filter(({ id }) => active.includes(id)).map(({ address }) => address);
  const missing = seats.filter((seat) => !present.includes(seat));
  if (!isForming(membership) || missing.length === 0) return '';
  return `the new cluster serves no client until it is joined by ${missing.join(', ')}; see the log there`;
}

/**
 * Whether the voters that stay are a majority in every epoch that is not over. The survey does not include the replica that stops.
 * @param removable the members whose removal can begin at any moment. The majority must outlast that too.
 */
export function keepsMajority(
  membership: Membership,
  survey: Survey,
  removable: readonly ReplicaId[] = [],
): boolean {
  const latest = latestEpoch(membership);
  const shrunk = { ...latest, voters: latest.voters.filter((id) => !removable.includes(id)) };
  const staying = [...survey.values()].flatMap((report) =>
    report.kind === 'serving' && report.stop !== 'leaving' ? (report.replica ?? []) : [],
  );
  return [...membership.epochs, shrunk].every((epoch) => includesMajority(epoch, new Set(staying)));
}

/** Whether a replica can stop without a look at the others. */
export const isDispensable = (membership: Membership, id: ReplicaId): boolean =>
  isForming(membership) || !neededReplicas(membership).includes(id);

/** Whether all replicas that have answered were asked to stop too. */
export const areAllStopping = (survey: Survey): boolean =>
  survey.values().every((report) => report.kind === 'empty' || report.stop !== 'none');
