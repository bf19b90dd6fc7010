import {
  Archive,
  type FindOptions,
  type Moment,
  type RestorableSpan,
  type Target,
} from '../../backup/archive/archive.js';
import { SeveralHistories } from '../../backup/archive/histories.js';
import { storageFailure } from '../errors.js';
import { fileFailure, requireDirectory } from '../snapshot/commands.js';
import { historyNeeded, namedHistory } from './histories.js';
import { formatTime, localZone } from './time.js';

/** A check begins again if a replica replaces the backup that it reads, but runs at most this often. */
export const readAttemptsLimit = 3;

/** @throws CommandFailure */
export async function openArchive(directory: string): Promise<Archive> {
  await requireDirectory(directory);
  return Archive.open(directory).catch((error: unknown) => {
    throw fileFailure(error, directory);
  });
}

const nearestIn = (ranges: readonly (readonly [number, number])[], wanted: number): number | undefined =>
  ranges
    .map(([from, to]) => Math.min(Math.max(from, wanted), to))
    .sort((one, other) => Math.abs(one - wanted) - Math.abs(other - wanted))[0];

function nearestText(spans: readonly RestorableSpan[], target: Target): string | undefined {
  if ('revision' in target) {
    const revision = nearestIn(
      spans.map(({ fromRevision, toRevision }) => [fromRevision, toRevision]),
      target.revision,
    );
    return revision === undefined ? undefined : `the nearest revision that works is ${revision}`;
  }
  const timeMs = nearestIn(
    spans.flatMap(({ periods }) => periods.map(({ fromMs, toMs }) => [fromMs, toMs] as const)),
    target.timeMs,
  );
  return timeMs === undefined ? undefined : `the nearest time that works is "${formatTime(timeMs)}"`;
}

/** Returns the last revision of the spans if the target lies beyond all of them. */
function endBefore(spans: readonly RestorableSpan[], target: Target): number | undefined {
  const isEarlier = ({ toRevision, periods }: RestorableSpan): boolean =>
    'revision' in target ? toRevision < target.revision : periods.every(({ toMs }) => toMs < target.timeMs);
  if (spans.length === 0 || !spans.every(isEarlier)) return undefined;
  return Math.max(...spans.map(({ toRevision }) => toRevision));
}

interface MomentOptions extends FindOptions {
  readonly history?: string | undefined;
  /** Whether the command has `--at latest`. */
  readonly offersLatest?: boolean;
}

/** @throws CommandFailure that names the nearest moment that can be restored */
export async function findMoment(
  whole: Archive,
  target: Target,
  options: MomentOptions = {},
): Promise<Moment> {
  const archive = options.history === undefined ? whole : whole.of(namedHistory(whole, options.history));
  const { directory, problems } = archive;
  const moment = await archive.find(target, options).catch((error: unknown) => {
    if (error instanceof SeveralHistories)
      throw historyNeeded(`several histories in ${directory} have that moment`, error.histories);
    throw fileFailure(error, directory);
  });
  if (moment !== undefined) return moment;
  if (await archive.isOutdated())
    throw storageFailure(`files in ${directory} were deleted while they were read; run the command again`);
  const wanted =
    'revision' in target ? `revision ${target.revision}` : `${formatTime(target.timeMs)} (${localZone()})`;
  const spans = await archive.spans();
  const end = options.offersLatest ? endBefore(spans, target) : undefined;
  const latest = end === undefined ? [] : [`it ends at revision ${end}, which --at latest restores`];
  const nearest = nearestText(spans, target) ?? 'it has no archived revisions, which need --backup-archive';
  throw storageFailure(
    [`${directory} does not cover ${wanted}`, ...problems.slice(0, 3), ...latest, nearest].join('; '),
  );
}

export const momentText = ({ revision, timeMs }: Moment): string =>
  `revision ${revision}${timeMs === undefined ? '' : `, archived at ${formatTime(timeMs)} (${localZone()})`}`;
