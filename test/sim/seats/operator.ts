import { includesMajority, latestEpoch } from '../../../src/replicated-log/membership.js';
import type { Seat, World } from './world.js';

/** A wait that the rules cannot end. The operator acts only if it has a true cause, and a seat names it. */
interface Remedy {
  readonly name: string;
  readonly isDue: boolean;
  readonly apply: () => void;
}

/** Follows the advice of the seats, and returns whether there was any to follow. @param hasDamaged see `Nemesis` */
export function operate(world: World, hasDamaged: boolean): boolean {
  const remedy = remediesOf(world, hasDamaged).find(({ isDue }) => isDue);
  if (remedy === undefined) return false;
  world.count(`operator: ${remedy.name}`);
  remedy.apply();
  return true;
}

/** Whether the directories of `holders` are too few for the cluster of a seat, by the newest voters that any replica knows. */
function lacksMajority(world: World, { clusterId }: Seat, holders: readonly Seat[]): boolean {
  const isMember = (seat: Seat): boolean => seat.clusterId === clusterId;
  const known = world.seats.filter(isMember).flatMap(({ replica }) => replica?.membership ?? []);
  const newest = known.toSorted((one, other) => latestEpoch(one).number - latestEpoch(other).number).at(-1);
  const present = new Set(holders.filter(isMember).flatMap(({ directory }) => directory?.replica ?? []));
  return newest?.epochs.some((epoch) => !includesMajority(epoch, present)) ?? false;
}

function remediesOf(world: World, hasDamaged: boolean): Remedy[] {
  const { seats, inUse, ledger } = world;
  const says = (text: string) => inUse.some(({ running }) => running?.complaint.includes(text));
  // A seat that has registered just before the loss runs a learner, and reports the outage only in its status.
  const reportsOutage =
    says('#lost-majority') ||
    inUse.every(({ replica }) => replica?.status().trouble.includes('no contact with a majority'));
  const isLost = ({ clusterId }: Seat) => clusterId !== undefined && world.lostClusters.has(clusterId);
  const isBeyondRepair = (seat: Seat) => isLost(seat) && lacksMajority(world, seat, seats);
  const reachable = seats.filter((seat) => inUse.includes(seat) || seat.running !== undefined);
  const needsStoppedVoters = (seat: Seat) => lacksMajority(world, seat, reachable);
  const isRefused = (seat: Seat) => isLost(seat) && seat.refusal !== '';
  const histories = new Set(inUse.flatMap(({ archive }) => [...archive.keys()]));
  const isEmpty = inUse.every(({ clusterId }) => clusterId === undefined);
  const hasFlags = inUse.some(({ restoreFlags }) => restoreFlags !== undefined);
  const members = inUse.flatMap(({ replica }) => replica?.membership.replicas ?? []);
  const isMissed = (seat: Seat) =>
    !inUse.includes(seat) && !seat.running && members.some(({ id }) => id === seat.directory?.replica);
  // As in a rolling update, the flags differ for a while.
  const setFlags = (flags: Seat['restoreFlags']) => {
    for (const [index, seat] of seats.entries())
      world.after(index === 0 ? 0 : 3000, () => {
        seat.restoreFlags = flags;
        seat.machine.endProcess('kill');
      });
  };
  return [
    {
      name: 'empties a directory of another cluster',
      isDue: inUse.some(isRefused),
      apply: () => inUse.filter(isRefused).forEach((seat) => seat.loseDirectory()),
    },
    {
      name: 'gives up a cluster without a majority',
      isDue: inUse.some(isBeyondRepair) && reportsOutage,
      apply: () => {
        const hasWrites = inUse.some((seat) => isLost(seat) && seat.clusterId === ledger.clusterId);
        if (hasWrites) ledger.onLost(inUse.map(({ archive }) => archive));
        for (const seat of seats.filter(isLost))
          if (inUse.includes(seat) || seat.running) seat.loseDirectory();
      },
    },
    {
      name: 'starts the voters that have stopped before their removal',
      isDue: hasDamaged && seats.some(isMissed) && inUse.some(needsStoppedVoters) && reportsOutage,
      apply: () => (world.roster = seats.length),
    },
    {
      name: 'asks for a restore',
      isDue: isEmpty && histories.size > 0 && !hasFlags && says('Restore with --restore-from'),
      apply: () => setFlags({ history: '' }),
    },
    {
      name: 'chooses a history',
      isDue: isEmpty && histories.size > 1 && says('Choose one with --restore-history'),
      apply: () => setFlags({ history: ledger.restorable?.history ?? [...histories][0]! }),
    },
    {
      name: 'does without a restore',
      isDue: isEmpty && histories.size === 0 && says('no member has a backup'),
      apply: () => setFlags(undefined),
    },
    {
      name: 'deletes the files of a removed replica',
      isDue: isEmpty && inUse.some(({ hasRemovedFiles }) => hasRemovedFiles) && says('move them away'),
      apply: () => inUse.forEach((seat) => (seat.hasRemovedFiles = false)),
    },
  ];
}
