import { itemAt } from '../../check/linearizable/arrays.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Random } from '../../runtime/random.js';
import { Archive, type Moment, type Target } from '../../backup/archive/archive.js';
import { SeveralHistories, type Stretch } from '../../backup/archive/histories.js';
import { LatestStates } from '../../backup/archive/latest.js';
import { loadSnapshot } from '../../backup/restore/load.js';
import type { SavedFile } from '../../backup/restore/reader.js';
import { everyKey } from '../../state/mvcc/key-range.js';
import { ReadView } from '../../state/reads/read-view.js';
import type { Simulation } from '../core/simulation.js';
import {
  keyLeasesDifference,
  keysDifference,
  lagLimitMs,
  otherLeasesDifference,
  usersDifference,
  type Restored,
} from './comparison.js';
import { backupDirectory } from './files.js';
import type { LedgerEntry } from './ledger.js';
import { ttlsOf, type HistoryModel, type Interval } from './model.js';
import type { RunningSaver, Savers } from './savers.js';

const randomRevisions = 5;
/** A restore at a time takes the last frame before it, unless that is older than this. */
const frameGapLimitMs = 5000;

async function restored(file: SavedFile, clock: Clock): Promise<Restored> {
  const { state } = await loadSnapshot({ path: file.path, opened: file }, []);
  const view = new ReadView(state, clock);
  return {
    keys: [...view.range(everyKey)],
    ttls: ttlsOf(view.leases.view().entries()),
    auth: view.administration.auth,
  };
}

/** Restores moments with the production reader while the simulated time stands still. */
export class RestoreChecker {
  readonly #random: Random;
  readonly #clock: Clock;
  /** The backups whose neighbours have all been restored. */
  readonly #checked = new Set<LedgerEntry>();
  #lastRound: { readonly model: HistoryModel; readonly atMs: number; readonly timeMs: number } | undefined;

  constructor(
    private readonly simulation: Simulation,
    private readonly savers: Savers,
    private readonly models: readonly HistoryModel[],
    private readonly hasShards: boolean,
  ) {
    this.#clock = simulation.newProcess('restores').clock;
    this.#random = simulation.randomFor('restores');
  }

  /** Whether the files have the moment that a replica reports in its status. */
  async isReportTrue({ saver, backups: { restorable } }: RunningSaver): Promise<boolean> {
    if (restorable === undefined) return true;
    const archive = await this.#open();
    const backup = archive.backups.find(({ timeMs }) => timeMs === restorable.timeMs);
    if (backup && (await archive.verified(backup.path))?.revision === restorable.revision) return true;
    const target = { timeMs: restorable.timeMs };
    // Until a copy has archived anything, its latest moment is one from before the rollback.
    for (const history of saver.model.original ? archive.histories : [])
      if (((await archive.of(history).find(target))?.revision ?? 0) >= restorable.revision) return true;
    const moment = await this.#findIn(archive, saver.model, target);
    return moment !== undefined && moment.revision >= restorable.revision;
  }

  async checkRound(): Promise<void> {
    try {
      const archive = await this.#open();
      await this.#checkBackups(archive);
      for (const model of this.models) await this.#checkRandomRevisions(archive, model);
      await this.#checkTimeOfLastRound(archive);
      await this.#checkAmbiguity(archive);
      await this.#checkLatestBackup();
      // A chain is without a base until its first backup is saved.
      const problem = archive.problems.find((text) => !text.includes('the backup for'));
      if (problem !== undefined && this.savers.lastLossMs === undefined)
        this.simulation.reportViolation('reported damage is true', problem);
    } catch (error) {
      this.simulation.reportViolation('a restore succeeds', errorMessage(error));
    }
  }

  #open(): Promise<Archive> {
    return Archive.open(backupDirectory, this.savers.files.reader);
  }

  /** After a rollback, only what the copies have archived is of the model. It must be exact, whichever backup it continues. */
  async #findIn(archive: Archive, model: HistoryModel, target: Target): Promise<Moment | undefined> {
    const history = archive.histories.find(({ names }) => names.has(model.id));
    if (history === undefined || model.abandonedMs !== undefined) return undefined;
    const isOfCopy = (stretch: Stretch): boolean => {
      const first = stretch.find(({ path }) => this.savers.saverOf(path)?.model === model);
      if (first?.opening === undefined) return false;
      return 'timeMs' in target || target.revision >= first.opening.afterRevision;
    };
    const stretches = model.original ? history.stretches.filter(isOfCopy) : history.stretches;
    return archive.of({ ...history, stretches }).find(target);
  }

  /** Without the archive, `backup verify` must still choose the newest backup of any replica. */
  async #checkLatestBackup(): Promise<void> {
    const { files, ledger } = this.savers;
    const readdir = async (path: string): Promise<string[]> =>
      (await files.reader.readdir(path)).filter((name) => name.endsWith('.db'));
    const states = await LatestStates.in(await Archive.open(backupDirectory, { ...files.reader, readdir }));
    const model = itemAt(this.models, this.models.length - 1);
    const history = states.histories.find(({ names }) => names.has(model.id));
    const latest = history && (await states.find(history));
    const found = Math.max(1, latest?.file.revision ?? 0);
    const newer = ledger.entries.find(({ saver, revision }) => saver.model === model && revision > found);
    if (newer !== undefined)
      this.simulation.reportViolation(
        'the latest backup is verified',
        `${newer.path} is after revision ${found}`,
      );
  }

  async #checkBackups(archive: Archive): Promise<void> {
    for (const entry of this.savers.ledger.entries) {
      if (this.#checked.has(entry)) continue;
      const { saver, revision, through, isGrowing } = entry;
      if (through > revision || !isGrowing) this.#checked.add(entry);
      const next = saver.model.writes.find((write) => write.revision > revision)?.revision ?? revision;
      for (const near of new Set([revision - 1, revision, revision + 1, next]))
        if (near > 0) await this.#checkRevision(archive, saver.model, near);
    }
  }

  /** Prefers what is still retained, because most other revisions are refused. */
  async #checkRandomRevisions(archive: Archive, model: HistoryModel): Promise<void> {
    const all = model.writes.map(({ revision }) => revision);
    const covered = all.filter((revision) => this.savers.ledger.covers(model, revision));
    const count = model === this.models.at(-1) ? randomRevisions : 1;
    const drawn = [all, ...Array.from({ length: count }, () => covered)].flatMap((revisions) =>
      revisions.length === 0 ? [] : itemAt(revisions, this.#random.below(revisions.length)),
    );
    // The ledger does not cover a chain that was continued across a rollback.
    if (model.original !== undefined) drawn.push(...all.filter((_, index) => index % 8 === 0).slice(-4));
    for (const revision of new Set(drawn)) await this.#checkRevision(archive, model, revision);
  }

  async #checkRevision(archive: Archive, model: HistoryModel, revision: number): Promise<void> {
    const moment = await this.#findIn(archive, model, { revision });
    if (moment === undefined) {
      this.simulation.counters.add('archive: restores refused');
      if (this.savers.ledger.covers(model, revision))
        this.simulation.reportViolation(
          'a refusal has a true reason',
          `revision ${revision} was reported as restorable`,
        );
      return;
    }
    const { lastMs, nextMs } = model.writesAround(revision);
    const writtenMs = model.writes.find((write) => write.revision === revision)?.atMs;
    const isOfBackup = (await archive.verified(moment.file.path))?.revision === revision;
    // A backup at the revision, or a revision without a write, can be of any time before the next write.
    const toMs = writtenMs === undefined || isOfBackup ? Math.max(lastMs, nextMs) : lastMs;
    await this.#compare(
      moment,
      model,
      { fromMs: Math.min(writtenMs ?? lastMs, nextMs), toMs },
      `revision ${revision}`,
    );
  }

  async #checkTimeOfLastRound(archive: Archive): Promise<void> {
    const round = this.#lastRound;
    const model = itemAt(this.models, this.models.length - 1);
    this.#lastRound = { model, atMs: this.simulation.time.nowMs, timeMs: this.savers.wallClockMs() };
    const moment = round && (await this.#findIn(archive, round.model, { timeMs: round.timeMs }));
    if (round === undefined || moment === undefined) return;
    const target = `${round.atMs.toFixed(0)} ms`;
    // The wall clock has whole milliseconds.
    const interval = { fromMs: round.atMs - frameGapLimitMs - lagLimitMs, toMs: round.atMs + 1 };
    const { lastMs, nextMs } = round.model.writesAround(moment.revision);
    if (lastMs > interval.toMs || nextMs < interval.fromMs)
      this.simulation.reportViolation(
        'a time has its revision',
        `${target} is not revision ${moment.revision}`,
      );
    await this.#compare(moment, round.model, interval, target);
  }

  /** Without the name of a history, a revision that two of them have must be refused. */
  async #checkAmbiguity(archive: Archive): Promise<void> {
    const { ledger } = this.savers;
    const shared = ledger.entries
      .map(({ through }) => through)
      .find(
        (revision) =>
          revision > 1 && this.models.filter((model) => ledger.covers(model, revision)).length > 1,
      );
    if (shared === undefined) return;
    const outcome = await archive.find({ revision: shared }).catch((error: unknown) => error);
    if (outcome instanceof SeveralHistories)
      this.simulation.counters.add('archive: ambiguous revisions refused');
    else
      this.simulation.reportViolation(
        'histories are distinct',
        `two have revision ${shared}, but no choice is needed`,
      );
  }

  async #compare(moment: Moment, model: HistoryModel, interval: Interval, target: string): Promise<void> {
    const { counters, trace } = this.simulation;
    const { uncertainty, revision, file } = moment;
    const state = await restored(file, this.#clock);
    const expectation = {
      model,
      interval,
      uncertainty,
      hasShards: this.hasShards,
      absences: this.savers.absences,
    };
    trace?.add(`restores ${target} from ${file.path} ${JSON.stringify({ interval, uncertainty })}`);
    counters.add('archive: restores compared');
    if (uncertainty.users !== undefined) counters.add('archive: restores with uncertain users');
    if (uncertainty.leases.length > 0) counters.add('archive: restores with unknown leases');
    const differences = {
      keys: keysDifference(state, model, revision),
      users: usersDifference(state, expectation),
      leases: keyLeasesDifference(state, expectation) ?? otherLeasesDifference(state, expectation),
    };
    for (const [part, difference] of Object.entries(differences))
      if (difference !== undefined)
        this.simulation.reportViolation(
          `a restore has the ${part} of its moment`,
          `at ${target}, ${difference}`,
        );
  }
}
