import type { Survey } from '../../../src/replica/membership/seats.js';
import { isSettled } from '../../../src/replicated-log/membership.js';
import type { Random } from '../../../src/runtime/random.js';
import { partitionShapes } from '../../../src/sim/faults/fault.js';
import { partitionPhases, shuffled } from '../../../src/sim/network/partitions.js';
import { reliable } from '../bare-simulation.js';
import type { Archive } from './archive.js';
import type { Seat, Step, World } from './world.js';

/** How the roster may change during some faults. A restore does not see the archives of seats that are out of use. */
export type Resizing = 'none' | 'growing' | 'any';

/** Injects random faults. Only `destroyCluster` and the loss of a founder take the majority of the directories. */
export class Nemesis {
  readonly #random: Random;
  /** The seats that have lost a directory, until its successor votes. */
  readonly #damaged = new Set<Seat>();
  readonly #heals = new Set<() => void>();
  #isActive = false;
  /** How many seats may lack their directory at once. */
  #tolerance = 1;
  /** A restore often waits for the operator, and so begins after the other faults. */
  #interruptsRestore = false;
  /** An archive that is still being downloaded, and how many complete surveys precede its arrival. */
  #download: { seat: Seat; archive: Archive; rival: Seat; surveys: number } | undefined;

  constructor(private readonly world: World) {
    this.#random = world.simulation.randomFor('nemesis');
    world.onStep = (seat, step) => this.#onStep(seat, step);
    world.delayAfterSurvey = (seat, survey) => this.#delayAfterSurvey(seat, survey);
  }

  /** Whether a voter may still be without its directory. */
  get hasDamaged(): boolean {
    return this.#damaged.size > 0;
  }

  onWhole(): void {
    this.#damaged.clear();
    this.#download = undefined;
  }

  /** Injects faults for a time, and then ends them all. */
  async rage(durationMs: number, resizing: Resizing): Promise<void> {
    const { world } = this;
    const mayResize = world.followsRoster && resizing !== 'none';
    this.#tolerance = world.roster === 5 && !mayResize && world.defect === '' ? 2 : 1;
    const faults = [
      () => this.#crash(this.#pick(world.inUse), 'crashes'),
      () => this.#lose(this.#pick(world.inUse)),
      () => this.#lose(this.#pick(world.inUse)),
      () => this.#partition(),
      () => this.#degrade(),
      () => this.#pause(),
      ...(world.followsRoster ? [() => this.#hideRoster()] : []),
      ...(mayResize ? [() => this.resize(resizing), () => this.resize(resizing)] : []),
    ];
    this.#isActive = true;
    for (const endMs = world.nowMs + durationMs; world.nowMs < endMs;) {
      this.#pick(faults)();
      await world.pass(this.#random.between(100, 3000));
    }
    this.#isActive = false;
    for (const heal of this.#heals) heal();
    for (const seat of world.seats) seat.downUntilMs = 0;
  }

  resize(resizing: Resizing): void {
    const { world } = this;
    const sizes = [3, 4, 5].filter((size) =>
      resizing === 'any' ? size !== world.roster : size > world.roster,
    );
    if (sizes.length === 0) return;
    const size = this.#pick(sizes);
    world.count(size > world.roster ? 'rosters that grow' : 'rosters that shrink');
    world.roster = size;
    world.leastRoster = Math.min(world.leastRoster, size);
    const leaving = world.seats.slice(size).find(({ running }) => running !== undefined);
    if (leaving && this.#random.below(2) === 0) this.#crash(leaving, 'crashes of a seat that leaves');
  }

  /** One seat misses the last writes. Then all directories are lost, or all but one, and some archives too. */
  async destroyCluster(): Promise<void> {
    const { world } = this;
    const [laggard, witness, ...rest] = shuffled(world.inUse, this.#random) as [Seat, Seat, ...Seat[]];
    laggard.machine.endProcess('power');
    laggard.downUntilMs = Infinity;
    await world.pass(3000);
    laggard.downUntilMs = 0;
    world.lostClusters.add(world.ledger.clusterId!);
    const survivor = this.#random.below(3) === 0 ? this.#pick(world.inUse) : undefined;
    for (const seat of world.inUse) if (seat !== survivor) seat.loseDirectory();
    world.count(survivor ? 'losses of all directories but one' : 'losses of all directories');
    const fate = this.#pick(['kept', 'kept', 'thinned', 'late', 'late', 'lost'] as const);
    const emptied = { kept: [], thinned: rest, late: [witness, ...rest], lost: world.inUse }[fate];
    if (fate === 'late')
      this.#download = {
        seat: witness,
        archive: witness.archive,
        rival: laggard,
        surveys: this.#random.below(3),
      };
    for (const seat of emptied) seat.archive = new Map();
    if (fate === 'lost') world.count('losses of all archives');
    world.ledger.onLost(world.inUse.map(({ archive }) => archive));
    this.#interruptsRestore = this.#random.below(2) === 0;
    // The flags can have been set long before.
    if (this.#random.below(2) === 0) for (const seat of world.seats) seat.restoreFlags ??= { history: '' };
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #forSomeTime(name: string, undo: () => void): void {
    const heal = () => this.#heals.delete(heal) && undo();
    this.#heals.add(heal);
    this.world.after(this.#random.between(500, 6000), heal);
    this.world.count(name);
  }

  #onStep(seat: Seat, step: Step): void {
    if (step === 'a restore' && this.#interruptsRestore) this.#interruptsRestore = false;
    else if (!this.#isActive || this.#random.below(3) !== 0) return;
    const isLoss = this.#isActive && this.#random.below(3) === 0;
    const loser = this.#pick([seat, this.world.seats[0]!]);
    const strike = () => (isLoss ? this.#lose(loser) : this.#crash(seat, `crashes at ${step}`));
    seat.machine.process!.after(this.#random.between(0, 25), strike);
  }

  /** The archive arrives when another seat has just seen that its own is the last one. */
  #delayAfterSurvey(seat: Seat, survey: Survey): number {
    const download = this.#download;
    const offers = survey
      .values()
      .filter((report) => report.kind === 'empty' && report.offer?.isReading === false);
    if (download?.rival !== seat || offers.toArray().length < this.world.roster - 1) return 0;
    download.surveys -= 1;
    if (download.surveys >= 0) return 0;
    this.#download = undefined;
    download.seat.archive = download.archive;
    this.world.count('archives that arrive during a survey');
    return 3000;
  }

  #crash(seat: Seat, name: string): void {
    if (seat.running === undefined) return;
    seat.machine.endProcess(this.#pick(['kill', 'power'] as const));
    if (this.#isActive) seat.downUntilMs = this.world.nowMs + this.#pick([0, 1000, 6000]);
    this.world.count(name, seat);
  }

  #lose(seat: Seat): void {
    const { world } = this;
    const { clusterId, directory } = seat;
    if (clusterId === undefined) return;
    for (const damaged of this.#damaged) {
      const open = damaged.running?.open;
      if (open?.keeper.isSeated && isSettled(open.replica.membership)) this.#damaged.delete(damaged);
    }
    if (new Set([...this.#damaged, seat]).size > this.#tolerance) return;
    this.#damaged.add(seat);
    const isFounder = directory!.founders[0]!.id === directory!.replica;
    const hasFormed = world.seats.some(
      ({ replica }) => replica?.registry.clusterId === clusterId && replica.membership.epochs[0]!.number > 0,
    );
    // Until then, the founder is a majority by itself.
    if (isFounder && !hasFormed) world.lostClusters.add(clusterId);
    world.count(isFounder && !hasFormed ? 'losses of a founder' : 'lost directories', seat);
    seat.loseDirectory();
  }

  #partition(): void {
    const { world } = this;
    const servers = world.seats.map(({ address }) => address);
    const hosts = { servers, victim: this.#pick(world.inUse).address, others: [] };
    const [phase] = partitionPhases(this.#pick(partitionShapes), hosts, this.#random, 0);
    const heals = phase!.blocked.map(([from, to]) => world.simulation.network.block(from, to));
    this.#forSomeTime('partitions', () => heals.forEach((heal) => heal()));
  }

  #degrade(): void {
    const conditions = { ...reliable, lossRate: 0.1, stragglerRate: 0.1, stragglerLimitMs: 1500 };
    this.#forSomeTime('lossy networks', this.world.simulation.network.degrade(conditions));
  }

  #pause(): void {
    const { process } = this.#pick(this.world.inUse).machine;
    if (process?.state !== 'running') return;
    process.pause();
    this.#forSomeTime('pauses', () => process.resume());
  }

  #hideRoster(): void {
    const seat = this.#pick(this.world.inUse);
    seat.rosterOutages += 1;
    this.#forSomeTime('outages of the API server', () => (seat.rosterOutages -= 1));
  }
}
