import { identityFile } from '../../../../../src/replica/directory/identity.js';
import type { RecoveredEngine } from '../../../../../src/replica/engine/engine.js';
import { sectorBytes } from '../../../../../src/storage/bytes.js';
import { StorageDamage } from '../../../../../src/storage/errors.js';
import { frameHeaderBytes } from '../../../../../src/storage/wal/frame.js';
import { hangLimitMs } from '../../../../support/run-settings.js';
import { checkStorage, Contradiction } from './contradiction.js';
import { damageKinds, type Damage, type DamageKind } from './damage.js';
import type { IntactDirectory } from './intact-directory.js';
import type { LiveOutcome } from './live-run.js';
import type { RecoveredDirectory } from './recovered-directory.js';
import { segmentsOf } from './segments.js';

/** Allowed outcomes of a case. */
const outcomes = ['repaired', 'refused', 'unaffected'] as const;
export type Outcome = (typeof outcomes)[number];

const fileKinds = ['log', 'preallocated', 'reserve', 'snapshot', 'identity'] as const;
type FileKind = (typeof fileKinds)[number];

/**
 * Damage that can look like a crash during a write, so that only the peers can detect it: writes lost at the end of the
 * log, its last files removed. All other damage must be detected locally.
 */
const undetectableLocally: readonly DamageKind[] = ['lost write', 'misdirected write', 'removal'];

/** Of the bytes that recovery does not read, only one in 64 is tested. */
const unreadByteInterval = 64;

type OutcomeCounts = Record<Outcome, number>;
const noCounts = (): OutcomeCounts => ({ repaired: 0, refused: 0, unaffected: 0 });

/**
 * Starts replicas on damaged directories and classifies the outcomes. Directories with the same recovered state
 * (fingerprint) behave alike, so only one of them is tested with live peers.
 */
export class Campaign<Recovered extends RecoveredEngine> {
  readonly #intact: IntactDirectory<Recovered>;
  readonly #rows = new Map<string, OutcomeCounts>();
  readonly #liveOutcomes = new Map<string, LiveOutcome>();
  readonly #preallocated: string | undefined;
  /** Completed cases. */
  cases = 0;
  /** Directories tested with live peers. */
  liveRuns = 0;
  messages = 0;
  /** Recovered states with a damaged frame that the peers have repaired. */
  repairedLogs = 0;
  /** Cases rejected only by the peers. */
  refusedByPeers = 0;
  /** Cases checked locally but not with live peers, because `runLimit` was reached. */
  notRun = 0;

  /** @param runLimit of directories tested with live peers */
  constructor(
    intact: IntactDirectory<Recovered>,
    private readonly runLimit: number,
  ) {
    this.#intact = intact;
    const inUse = segmentsOf(intact.image).map(({ name }) => name);
    this.#preallocated = [...intact.image.keys()].find(
      (name) => name.endsWith('.segment') && !inUse.includes(name),
    );
  }

  /** @throws Error with the title of the damage, if the outcome is not allowed */
  async run(damage: Damage): Promise<void> {
    const outcome = await this.#withTimeout(damage, this.#test(damage)).catch((cause: unknown) => {
      const wrong = cause instanceof Contradiction ? 'WRONG DATA' : 'neither repaired nor refused';
      throw new Error(`seed ${this.#intact.seed}, ${damage.title}: ${wrong}: ${String(cause)}`, { cause });
    });
    if (outcome === undefined) {
      this.notRun += 1;
      return;
    }
    this.cases += 1;
    for (const row of [damage.kind, this.#kindOf(damage.file)]) {
      const counts = this.#rows.get(row) ?? noCounts();
      counts[outcome] += 1;
      this.#rows.set(row, counts);
    }
  }

  count(outcome: Outcome): number {
    return damageKinds.reduce((sum, kind) => sum + (this.#rows.get(kind)?.[outcome] ?? 0), 0);
  }

  /** Formats the outcomes by kind of damage and kind of file. */
  table(): string {
    const rows = [...damageKinds, ...fileKinds].flatMap((name) => {
      const row = this.#rows.get(name);
      return row === undefined ? [] : [line(name, row)];
    });
    const total = Object.fromEntries(
      outcomes.map((outcome) => [outcome, this.count(outcome)]),
    ) as OutcomeCounts;
    const runs =
      `    ${this.liveRuns} recovered states were tested with live peers, ${this.repairedLogs} of them with a damaged frame; ${this.refusedByPeers} cases were refused only ` +
      `by the peers; ${this.notRun} more were not tested with peers; wrong data: 0`;
    return [...rows, line('all', total), runs].join('\n');
  }

  /** Returns undefined if a test with live peers is required but `runLimit` is reached. */
  async #test(damage: Damage): Promise<Outcome | undefined> {
    const { image, recovered: intact, isRead, recover, checkVotes, newLiveRun } = this.#intact;
    const { file, byte } = damage;
    if (byte !== undefined && byte % unreadByteInterval !== 0 && !isRead(file, byte)) return 'unaffected';
    const damaged = damage.apply(image);
    let found: RecoveredDirectory<Recovered>;
    try {
      found = await recover(damaged);
    } catch (error) {
      checkRefusal(error);
      if (this.#isInHeader(damage)) throw new Contradiction(`one flipped bit of a header: ${String(error)}`);
      return 'refused';
    }
    if (found.fingerprint === intact.fingerprint) return 'unaffected';
    if (found.log.lastLsn !== intact.log.lastLsn && !undetectableLocally.includes(damage.kind)) {
      throw new Contradiction(`the log ends with frame ${found.log.lastLsn}, and no damage was detected`);
    }
    const known = this.#liveOutcomes.get(found.fingerprint);
    if (known !== undefined) return this.#countRefusal(known);
    checkStorage(intact, found);
    // If the log ends too early, the peers must reject the replica.
    if (found.log.lastLsn === intact.log.lastLsn) checkVotes(found);
    if (this.liveRuns === this.runLimit) return undefined;
    this.liveRuns += 1;
    const liveRun = newLiveRun();
    const outcome = await liveRun.run(damaged);
    this.messages += liveRun.deliveredMessages;
    if (outcome === 'repaired' && found.log.damage !== undefined) this.repairedLogs += 1;
    if (outcome === 'repaired' && found.log.lastLsn < intact.log.lastLsn) {
      throw new Contradiction(`the replica votes although its log ends with frame ${found.log.lastLsn}`);
    }
    this.#liveOutcomes.set(found.fingerprint, outcome);
    return this.#countRefusal(outcome);
  }

  /** Whether one bit of a segment or frame header changed, which recovery corrects. */
  #isInHeader({ file, byte = Infinity }: Damage): boolean {
    const segment = segmentsOf(this.#intact.image).find(({ name }) => name === file);
    const headers = segment?.frames.map(({ offset }) => offset) ?? [];
    return (
      (segment !== undefined && byte < sectorBytes) ||
      headers.some((offset) => byte >= offset && byte < offset + frameHeaderBytes)
    );
  }

  #countRefusal(outcome: LiveOutcome): LiveOutcome {
    if (outcome === 'refused') this.refusedByPeers += 1;
    return outcome;
  }

  #kindOf(file: string): FileKind {
    if (file === identityFile) return 'identity';
    if (file.startsWith('snapshot-')) return 'snapshot';
    if (file.startsWith('reserve-')) return 'reserve';
    return file === this.#preallocated ? 'preallocated' : 'log';
  }

  async #withTimeout<Result>(damage: Damage, work: Promise<Result>): Promise<Result> {
    let timer: NodeJS.Timeout | undefined;
    const overdue = new Promise<never>((_resolve, reject) => {
      timer = setTimeout(() => reject(new Error(`${damage.title} hangs`)), hangLimitMs);
    });
    try {
      return await Promise.race([work, overdue]);
    } finally {
      clearTimeout(timer);
    }
  }
}

/** @throws Error unless `error` is a StorageDamage with file, problem and remedy */
function checkRefusal(error: unknown): void {
  if (!(error instanceof StorageDamage)) throw error;
  const { file, problem, remedy } = error;
  if (file === '' || problem === '' || remedy === '')
    throw new Error('the refusal is incomplete', { cause: error });
}

const line = (name: string, row: OutcomeCounts): string => {
  const counts = outcomes.map((outcome) => `${String(row[outcome]).padStart(7)} ${outcome}`);
  const sum = outcomes.reduce((total, outcome) => total + row[outcome], 0);
  return `    ${name.padEnd(18)} ${String(sum).padStart(7)} cases: ${counts.join(', ')}`;
};
