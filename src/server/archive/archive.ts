import { basename } from 'node:path';
import { nodeFiles } from '../../etcd-data/file.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Files } from '../../runtime/files.js';
import { openSavedFile, type SavedFile } from '../saved-file.js';
import { SnapshotError } from '../snapshot-load.js';
import { listFiles, pathOf, suffixes, type NamedFile } from './names.js';
import { replayed } from './replay.js';
import { readSegment, type FrameTime, type Segment } from './segment.js';

/** Frames that are further apart belong to different spans: the replica was down or behind in between. */
const spanGapMs = 5000;

export type Target = { readonly timeMs: number } | { readonly revision: number };

/** Every revision in it can be restored. */
export interface RestorableSpan {
  readonly clusterId: string;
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
}

/** Files that continue each other without a gap. */
type Stretch = readonly Segment[];

function stretchesOf(segments: readonly Segment[]): Stretch[] {
  const stretches: Segment[][] = [];
  for (const segment of segments) {
    const [stretch, { opening }] = [stretches.at(-1), segment];
    const last = stretch?.at(-1);
    if (opening === undefined) continue;
    // A write that has failed is repeated in the next file, so the two can overlap.
    if (last?.opening?.chain === opening.chain && opening.afterRevision <= last.through)
      stretch?.push(segment);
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

/** The backups and the files of revisions in a directory, of any replicas and clusters. */
export class Archive {
  /** Of the files that have been read so far. */
  readonly problems: string[];
  readonly #stretches: readonly Stretch[];
  readonly #opened = new Map<string, Promise<SavedFile | undefined>>();

  private constructor(
    readonly directory: string,
    readonly files: Files,
    readonly backups: readonly NamedFile[],
    segments: readonly Segment[],
  ) {
    this.#stretches = stretchesOf(segments);
    this.problems = segments.flatMap(({ path, problem }) => (problem ? `${basename(path)}: ${problem}` : []));
    for (const [index, [first]] of this.#stretches.entries()) {
      const before = this.#stretches[index - 1]?.at(-1);
      if (first?.opening && before?.opening?.chain === first.opening.chain && before.problem === undefined)
        this.problems.push(
          `revisions ${before.through + 1} to ${first.opening.afterRevision} are missing before ${basename(first.path)}`,
        );
    }
  }

  /** Verifies the files of revisions. A backup is verified when it is needed. */
  static async open(directory: string, files = nodeFiles): Promise<Archive> {
    const segments: Segment[] = [];
    for (const file of await listFiles(directory, suffixes.revisions, files))
      segments.push(await readSegment(file));
    return new Archive(directory, files, await listFiles(directory, suffixes.backup, files), segments);
  }

  get highestRevision(): number {
    return Math.max(0, ...this.#stretches.map(endOf));
  }

  /** Returns undefined, and records the problem, if the backup is damaged. */
  verified(path: string): Promise<SavedFile | undefined> {
    const verify = async (): Promise<SavedFile> => {
      const file = await openSavedFile(path, this.files);
      // This checks the hash of the whole file.
      await file.readChanges(() => Promise.resolve());
      return file;
    };
    const opened =
      this.#opened.get(path) ??
      verify().catch((error: unknown) => void this.problems.push(errorMessage(error)));
    this.#opened.set(path, opened);
    return opened;
  }

  async spans(): Promise<RestorableSpan[]> {
    const spans: RestorableSpan[] = [];
    for (const stretch of this.#stretches)
      for (const [index, segment] of stretch.entries()) {
        const { revision } = (await this.#backupOf(segment)) ?? {};
        const rest = stretch.slice(index);
        if (revision === undefined || revision > endOf(rest)) continue;
        const periods = periodsOf(framesOf(rest).filter(({ through }) => through >= revision));
        spans.push({
          clusterId: segment.opening?.clusterId ?? '',
          fromRevision: revision,
          toRevision: endOf(rest),
          periods,
        });
        break;
      }
    return spans.sort((one, other) => one.fromRevision - other.fromRevision);
  }

  /** Returns undefined if no intact files cover the target. @throws SnapshotError if those of several clusters do */
  async find(target: Target): Promise<Moment | undefined> {
    const moments: Moment[] = [];
    for (const stretch of this.#stretches)
      moments.push(...[(await this.#findIn(stretch, target)) ?? []].flat());
    // A group is an empty cluster of its own until it joins.
    const clusters = new Set(moments.flatMap(({ revision, file }) => (revision > 1 ? file.clusterId : [])));
    if (clusters.size > 1)
      throw new SnapshotError(
        `${this.directory} has files of the clusters ${[...clusters].join(' and ')} for that moment; give each cluster its own directory`,
      );
    // Replicas apply a revision at slightly different times.
    return moments.sort((one, other) => other.revision - one.revision)[0];
  }

  async #findIn(stretch: Stretch, target: Target): Promise<Moment | undefined> {
    for (let index = stretch.length - 1; index >= 0; index -= 1) {
      const [segment, rest] = [stretch[index], stretch.slice(index)];
      if (segment === undefined || !this.#hasBackup(segment)) continue;
      const frame = frameFor(framesOf(rest), target);
      const revision = 'revision' in target ? target.revision : frame?.through;
      if (frame === undefined || revision === undefined || revision < (segment.opening?.afterRevision ?? 0))
        continue;
      const backup = await this.#backupOf(segment);
      if (backup !== undefined && backup.revision <= revision)
        return {
          revision,
          timeMs: frame.isCurrent ? frame.timeMs : undefined,
          file: await replayed(backup, rest, frame, revision),
        };
    }
    return undefined;
  }

  #hasBackup({ owner, timeMs }: Segment): boolean {
    return this.backups.some((backup) => backup.owner === owner && backup.timeMs === timeMs);
  }

  async #backupOf(segment: Segment): Promise<SavedFile | undefined> {
    const path = pathOf(this.directory, segment.owner, segment.timeMs, suffixes.backup);
    return this.#hasBackup(segment) ? this.verified(path) : undefined;
  }
}
