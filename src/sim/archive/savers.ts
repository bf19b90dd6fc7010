import type { Replica } from '../../replica/replica.js';
import type { AllGroups } from '../../replica/service-backend.js';
import type { Logger } from '../../runtime/logger.js';
import { Backups, type BackupOptions } from '../../backup/schedule.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { backupDirectory, SimulatedFiles } from './files.js';
import { Ledger, revisionsPathOf, type Saver } from './ledger.js';
import type { Interval } from './model.js';

/** The beginning of 2027. */
const wallClockOriginMs = 1_798_761_600_000;
/** A file can be lost after the replica has counted it, and a pause can delay the deletion. */
const pruningLimitMs = 7000;

/** A copy of a data directory owns the files of its original. */
const owns = ({ host, model }: Saver, writer: Saver | undefined): boolean =>
  writer?.host === host && (writer.model === model || writer.model === model.original);

export interface RunningSaver {
  readonly saver: Saver;
  readonly backups: Backups;
}

/** Runs the production backups beside some replicas, and checks what they log and delete. */
export class Savers {
  readonly files: SimulatedFiles;
  readonly ledger = new Ledger();
  readonly options: Required<BackupOptions>;
  /** In these, an archiver can have missed changes of users and leases. */
  readonly absences: Interval[] = [];
  wallClockOffsetMs = 0;
  /** When a fault has last taken files away; undefined if none has. */
  lastLossMs: number | undefined;
  readonly #started = new Map<SimulatedProcess | undefined, RunningSaver>();
  /** The files from before a loss or a gap. A backup that is being saved can belong to one. */
  readonly #interrupted = new Set<string>();

  constructor(private readonly simulation: Simulation) {
    const random = simulation.randomFor('backup options');
    this.files = new SimulatedFiles(simulation);
    // With a long interval, only the replica's own checks cause a second backup.
    const intervalMs = random.below(3) === 0 ? 3_600_000 : random.between(2000, 8000);
    this.options = { directory: backupDirectory, archive: true, intervalMs, keep: 1 + random.below(4) };
  }

  readonly wallClockMs = (): number =>
    wallClockOriginMs + this.wallClockOffsetMs + Math.floor(this.simulation.time.nowMs);

  get running(): RunningSaver[] {
    return [...this.#started].flatMap(([process, running]) => (process?.state === 'running' ? running : []));
  }

  start(saver: Saver, replica: Replica, allGroups: AllGroups | undefined, process: SimulatedProcess): void {
    const backups = new Backups(this.options, replica, allGroups, this.#loggerOf(saver), {
      clock: process.clock,
      wallClockMs: this.wallClockMs,
      random: this.simulation.randomFor(`backups of ${process.name}`),
      files: this.files.mount(process, (path) => this.#onRemove(saver, path)),
    });
    this.#started.set(process, { saver, backups });
    process.after(0, () => void backups.run(new AbortController().signal));
  }

  /** Copies the status of the replicas to the ledger. */
  poll(): void {
    for (const { saver, backups } of this.running) {
      const { restorable, lastMs } = backups;
      // A backup by itself says nothing about the archive.
      if (restorable && restorable.timeMs !== lastMs) this.ledger.onReported(saver, restorable.revision);
    }
  }

  saverOf(path: string): Saver | undefined {
    return this.#started.get(this.files.writerOf(path))?.saver;
  }

  lose(path: string): void {
    const saver = this.saverOf(path);
    if (saver !== undefined && path.endsWith('.revisions')) {
      const { paths } = this.files;
      const through = paths.slice(0, paths.indexOf(path) + 1);
      this.ledger.forget((entry) => entry.saver === saver && through.includes(revisionsPathOf(entry.path)));
      this.#endChain(saver);
    }
    this.ledger.forget((entry) => entry.path === path);
    this.files.lose(path);
    this.lastLossMs = this.simulation.time.nowMs;
  }

  replaceDirectory(): void {
    for (const { saver } of this.#started.values()) this.#endChain(saver);
    this.files.replaceByCopy();
    this.lastLossMs = this.simulation.time.nowMs;
  }

  #endChain(saver: Saver): void {
    this.ledger.endChain(saver);
    for (const path of this.files.paths) if (this.saverOf(path) === saver) this.#interrupted.add(path);
  }

  /** Pruning deletes the revisions of a backup before the backup itself, so the same rules apply to both. */
  #onRemove(saver: Saver, removed: string): void {
    const path = removed.replace(/revisions$/, 'db');
    const report = (message: string): void =>
      this.simulation.reportViolation('pruning keeps what is needed', `${saver.host} ${message}: ${path}`);
    if (!path.endsWith('.db') || (path !== removed && !this.files.paths.includes(path))) return;
    if (!owns(saver, this.saverOf(path))) report('deletes a backup of another replica or history');
    const own = this.files.paths.filter((other) => other.endsWith('.db') && owns(saver, this.saverOf(other)));
    const later = own.length - 1 - own.indexOf(path);
    const wasFull = this.simulation.counters.of('archive: full directory') > 0;
    const needed = Math.max(1, this.options.keep - Number(wasFull));
    const isJustLost = this.simulation.time.nowMs - (this.lastLossMs ?? -Infinity) < pruningLimitMs;
    if (later < needed && !isJustLost) report(`deletes a backup that has only ${later} successors`);
    this.ledger.forget((entry) => entry.path === path);
    if (path === removed) this.simulation.counters.add('archive: backups pruned');
  }

  #loggerOf(saver: Saver): Logger {
    const { simulation } = this;
    const log: Logger['info'] = (event, _message, fields = {}) => {
      simulation.counters.add(event);
      simulation.trace?.add(
        `${simulation.time.nowMs.toFixed(3)} ${saver.host} logs ${event} ${JSON.stringify(fields)}`,
      );
      if (event === 'backup-saved') this.#onSaved(saver, String(fields['path']), Number(fields['revision']));
      if (event === 'archive-gap')
        this.#onGap(saver, Number(fields['afterRevision']), String(fields['cause']));
      if (event === 'backup-lost' && this.lastLossMs === undefined)
        simulation.reportViolation(
          'a reported loss is true',
          `${saver.host} misses ${String(fields['path'])}`,
        );
    };
    return { debug: () => undefined, info: log, warn: log, error: log };
  }

  #onSaved(saver: Saver, path: string, revision: number): void {
    const { paths } = this.files;
    const revisionsPath = revisionsPathOf(path);
    const isGrowing = paths.includes(revisionsPath) && !this.#interrupted.has(revisionsPath);
    if (paths.includes(path)) this.ledger.onSaved(saver, path, revision, isGrowing);
  }

  #onGap(saver: Saver, afterRevision: number, cause: string): void {
    const { nowMs } = this.simulation.time;
    const isPossible: Record<string, boolean> = {
      compacted: afterRevision < saver.model.compactRevision,
      different: saver.model.original !== undefined,
      baseless: !this.ledger.entries.some(
        (entry) => entry.saver === saver && entry.isGrowing && entry.through > 0,
      ),
    };
    if (isPossible[cause] !== true)
      this.simulation.reportViolation(
        'a reported gap is true',
        `the archive through revision ${afterRevision} is not ${cause}`,
      );
    if (cause === 'different') this.simulation.counters.add('archive: rollbacks detected');
    this.#endChain(saver);
    this.absences.push({ fromMs: nowMs, toMs: nowMs });
  }
}
