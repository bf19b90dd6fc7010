import { basename } from 'node:path';
import { nodeFiles } from '../../etcd-data/file.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Files } from '../../runtime/files.js';
import { heldRevision, type SavedFile } from '../restore/reader.js';
import { openSavedFile, savedOpening } from '../restore/saved-file.js';
import { wasOnTime, type ReplayRange } from './frames.js';
import { historiesOf, SeveralHistories, type ArchivedHistory, type Stretch } from './histories.js';
import { backupPathOf, listFiles, suffixes, type NamedFile } from './names.js';
import { problemsOf } from './problems.js';
import { replayed, type Uncertainty } from './replay.js';
import { continues, readSegment, type FrameTime, type Segment } from './segment.js';
import type { GapEnd } from './users-at.js';

/** Frames that are further apart belong to different spans: the replica was down or behind in between. */
const spanGapMs = 5000;

export type Target = { readonly timeMs: number } | { readonly revision: number };

/** Every revision in it can be restored. */
export interface RestorableSpan {
  readonly clusterId: string;
  readonly historyId: string;
  readonly fromRevision: number;
  readonly toRevision: number;
  /** The periods within it to which the archive can assign revisions. */
  readonly periods: readonly { readonly fromMs: number; readonly toMs: number }[];
}

export interface Moment {
  readonly revision: number;
  /** Undefined if the replica was behind when it archived the revision. */
  readonly timeMs: number | undefined;
  readonly file: SavedFile;
  readonly history: ArchivedHistory;
  readonly uncertainty: Uncertainty;
}

export interface FindOptions {
  /** Chooses the users if they are uncertain. */
  readonly users?: GapEnd | undefined;
  /** If several histories have the moment, the first of these among them is taken. */
  readonly preferred?: readonly ArchivedHistory[];
}

function stretchesOf(segments: readonly Segment[]): Stretch[] {
  const stretches: Segment[][] = [];
  for (const segment of segments) {
    const [stretch, { opening }] = [stretches.at(-1), segment];
    const last = stretch?.at(-1);
    if (opening === undefined) continue;
    if (last !== undefined && continues(segment, last)) stretch?.push(segment);
    else stretches.push([segment]);
  }
  return stretches;
}

const framesOf = (stretch: Stretch): FrameTime[] => stretch.flatMap(({ frames }) => frames);
const endOf = (stretch: Stretch): number => stretch.reduce((end, { through }) => Math.max(end, through), 0);

function periodsOf(frames: readonly FrameTime[]): RestorableSpan['periods'] {
  const periods: { fromMs: number; toMs: number }[] = [];
  let open: (typeof periods)[number] | undefined;
  for (const { timeMs, isCurrent } of frames) {
    if (!isCurrent) open = undefined;
    else if (open && timeMs >= open.toMs && timeMs - open.toMs <= spanGapMs) open.toMs = timeMs;
    else periods.push((open = { fromMs: timeMs, toMs: timeMs }));
  }
  return periods;
}

/** The frame at which a restore ends; undefined if the frames do not cover the target. */
function frameFor(frames: readonly FrameTime[], target: Target): FrameTime | undefined {
  if ('revision' in target) return frames.find(({ through }) => through >= target.revision);
  const { timeMs } = target;
  return frames.findLast((frame, index) => {
    const next = frames[index + 1];
    const isCovered =
      next?.isCurrent === true && timeMs < next.timeMs && next.timeMs - frame.timeMs <= spanGapMs;
    return frame.isCurrent && (timeMs === frame.timeMs || (timeMs > frame.timeMs && isCovered));
  });
}

/** Replicas apply a revision at slightly different times, and one that was up to date knows more about users and leases. */
function isBetter(range: ReplayRange, other: ReplayRange | undefined): boolean {
  if (other === undefined) return true;
  if (range.revision !== other.revision) return range.revision > other.revision;
  return range.backup.revision < range.revision && wasOnTime(range) && !wasOnTime(other);
}

/** @throws SeveralHistories */
function onlyHistory(ranges: ReadonlyMap<ArchivedHistory, ReplayRange>): ArchivedHistory | undefined {
  // A group is an empty cluster of its own until it joins.
  const written = [...ranges].flatMap(([history, { revision }]) => (revision > 1 ? history : []));
  const candidates = written.length > 0 ? written : [...ranges.keys()];
  if (candidates.length > 1) throw new SeveralHistories(candidates);
  return candidates[0];
}

/** The incarnations that the backup of a file records; none if it is missing or damaged. */
async function savedMembers(segment: Segment): Promise<string[]> {
  const opening = await savedOpening(backupPathOf(segment), segment.files).catch(() => undefined);
  return opening?.header?.membership.replicas.flatMap((replica) => replica.directory ?? []) ?? [];
}

/** A running replica deletes its oldest files meanwhile, which must not look like damage. @param attempts bounds the repetitions */
async function readDirectory(
  directory: string,
  files: Files,
  attempts = 2,
): Promise<{ readonly segments: Segment[]; readonly backups: NamedFile[] }> {
  const read: Segment[] = [];
  for (const file of await listFiles(directory, suffixes.revisions, files))
    read.push(await readSegment(file));
  const backups = await listFiles(directory, suffixes.backup, files);
  const remaining = new Set((await listFiles(directory, suffixes.revisions, files)).map(({ path }) => path));
  const segments = read.filter(({ path }) => remaining.has(path));
  // The only backup that is kept can be newer than all files that were read.
  if (segments.length < read.length && attempts > 1) return readDirectory(directory, files, attempts - 1);
  return { segments, backups };
}

/** The backups and the files of revisions in a directory, of any replicas and clusters. */
export class Archive {
  /**
   * @param segments all files of revisions, also unreadable ones, in the order of `listFiles`
   * @param problems of those files, oldest first, followed by those of the backups that have been read so far
   */
  private constructor(
    readonly directory: string,
    readonly files: Files,
    readonly backups: readonly NamedFile[],
    readonly segments: readonly Segment[],
    readonly histories: readonly ArchivedHistory[],
    readonly problems: string[],
    private readonly opened = new Map<string, Promise<SavedFile | undefined>>(),
  ) {}

  /** Verifies the files of revisions. A backup is verified when it is needed. */
  static async open(directory: string, files = nodeFiles): Promise<Archive> {
    const { segments, backups } = await readDirectory(directory, files);
    const stretches = stretchesOf(segments);
    const histories = await historiesOf(stretches, savedMembers);
    return new Archive(
      directory,
      files,
      backups,
      segments,
      histories,
      problemsOf(segments, stretches, backups),
    );
  }

  /** Has only the revisions of one history, but the backups and the problems of the whole directory. */
  of(history: ArchivedHistory): Archive {
    const { directory, files, backups, segments, problems } = this;
    return new Archive(directory, files, backups, segments, [history], problems, this.opened);
  }

  get stretches(): Stretch[] {
    return this.histories.flatMap(({ stretches }) => stretches);
  }

  get highestRevision(): number {
    return Math.max(0, ...this.stretches.map(endOf));
  }

  /** Whether files have been deleted since it was opened, as a replica does after each backup. */
  async isOutdated(): Promise<boolean> {
    const listed = await this.files.readdir(this.directory).catch(() => undefined);
    if (listed === undefined) return false;
    const names = new Set(listed);
    return [...this.backups, ...this.stretches.flat()].some(({ path }) => !names.has(basename(path)));
  }

  /** Returns undefined unless revisions continue the backup. After a rollback, the id in its header is that of another history. */
  historyOfBackup(path: string): ArchivedHistory | undefined {
    return this.histories.find(({ stretches }) =>
      stretches.flat().some((segment) => backupPathOf(segment) === path),
    );
  }

  /** Returns undefined, and records the problem, if the backup is damaged. */
  verified(path: string): Promise<SavedFile | undefined> {
    const verify = async (): Promise<SavedFile> => {
      const file = await openSavedFile(path, this.files);
      // This checks the hash of the whole file.
      await file.readChanges(() => Promise.resolve());
      return { ...file, revision: heldRevision(file) };
    };
    const report = async (error: unknown): Promise<undefined> => {
      const names = await this.files.readdir(this.directory).catch(() => undefined);
      // The retention can have deleted the file since it was listed.
      if (names === undefined || names.includes(basename(path))) this.problems.push(errorMessage(error));
    };
    const opened = this.opened.get(path) ?? verify().catch(report);
    this.opened.set(path, opened);
    return opened;
  }

  async spans(): Promise<RestorableSpan[]> {
    const spans: RestorableSpan[] = [];
    for (const stretch of this.stretches)
      for (const [index, segment] of stretch.entries()) {
        const { revision } = (await this.#backupOf(segment)) ?? {};
        const rest = stretch.slice(index);
        if (revision === undefined || revision > endOf(rest)) continue;
        const periods = periodsOf(framesOf(rest).filter(({ through }) => through >= revision));
        spans.push({
          clusterId: segment.opening?.clusterId ?? '',
          historyId: this.histories.find(({ stretches }) => stretches.includes(stretch))?.id ?? '',
          fromRevision: revision,
          toRevision: endOf(rest),
          periods,
        });
        break;
      }
    return spans.sort((one, other) => one.fromRevision - other.fromRevision);
  }

  /** Returns undefined if no intact files cover the target. @throws SeveralHistories */
  async find(target: Target, { users, preferred = [] }: FindOptions = {}): Promise<Moment | undefined> {
    const ranges = new Map<ArchivedHistory, ReplayRange>();
    for (const history of this.histories)
      for (const stretch of history.stretches) {
        const range = await this.#findIn(stretch, target);
        if (range !== undefined && isBetter(range, ranges.get(history))) ranges.set(history, range);
      }
    const history = preferred.find((each) => ranges.has(each)) ?? onlyHistory(ranges);
    const range = history && ranges.get(history);
    if (history === undefined || range === undefined) return undefined;
    const { revision, last } = range;
    const { file, uncertainty } = await replayed(range, users);
    const timeMs = last.isCurrent ? last.timeMs : undefined;
    return { revision, timeMs, history, uncertainty, file: { ...file, history } };
  }

  async #findIn(stretch: Stretch, target: Target): Promise<ReplayRange | undefined> {
    const isTime = 'timeMs' in target;
    let range: ReplayRange | undefined;
    const based = stretch.filter((segment) => this.#hasBackup(segment));
    // A backup at the revision itself is the last resort, because its users and leases can be from long after the write.
    const late = based.filter(({ opening }) => !isTime && opening?.afterRevision === target.revision);
    const early = based.filter((segment) => !late.includes(segment));
    for (const segment of [...early.toReversed(), ...late]) {
      if (range !== undefined && late.includes(segment)) break;
      const segments = stretch.slice(stretch.indexOf(segment));
      const last = frameFor(framesOf(segments), target);
      const revision = isTime ? last?.through : target.revision;
      if (last === undefined || revision === undefined || revision < (segment.opening?.afterRevision ?? 0))
        continue;
      const backup = await this.#backupOf(segment);
      if (backup === undefined || backup.revision > revision) continue;
      range = { backup, segments, last, revision, isTime };
      if (isTime || backup.revision < revision) break;
    }
    return range;
  }

  #hasBackup(segment: Segment): boolean {
    return this.backups.some(({ path }) => path === backupPathOf(segment));
  }

  async #backupOf(segment: Segment): Promise<SavedFile | undefined> {
    const path = backupPathOf(segment);
    return this.#hasBackup(segment) ? this.verified(path) : undefined;
  }
}
