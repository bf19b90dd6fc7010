import { basename } from 'node:path';
import type { Stretch } from './histories.js';
import { backupPathOf, type NamedFile } from './names.js';
import type { Segment } from './segment.js';

function missingBetween(before: Segment | undefined, first: Segment | undefined): string[] {
  if (!first?.opening || before?.opening?.chain !== first.opening.chain || before.problem !== undefined)
    return [];
  const { afterRevision } = first.opening;
  const lost =
    afterRevision > before.through
      ? `revisions ${before.through + 1} to ${afterRevision}`
      : `records at revision ${afterRevision}`;
  return [`${lost} are missing before ${basename(first.path)}`];
}

function withoutBase(stretch: Stretch, backups: ReadonlySet<string>): string[] {
  const based = stretch.findIndex((segment) => backups.has(backupPathOf(segment)));
  // The first file of a chain begins just before its first backup.
  const baseless =
    based < 0 ? stretch : stretch.slice(0, based).filter(({ opening }) => opening?.afterBytes !== 0);
  const [first] = baseless;
  if (first?.opening === undefined) return [];
  const through = baseless.at(-1)?.through ?? 0;
  if (through <= first.opening.afterRevision && backups.size > 0) return [];
  return [
    `revisions ${first.opening.afterRevision} to ${through} cannot be restored, because the backup for ${basename(first.path)} is missing`,
  ];
}

/**
 * Describes the files of revisions that are damaged, and all files that are missing, oldest first.
 * @param segments in the order of `listFiles`
 */
export function problemsOf(
  segments: readonly Segment[],
  stretches: readonly Stretch[],
  backups: readonly NamedFile[],
): string[] {
  const paths = new Set(backups.map(({ path }) => path));
  const missingAt = new Map(
    stretches.map((stretch, index) => [
      stretch[0],
      [...missingBetween(stretches[index - 1]?.at(-1), stretch[0]), ...withoutBase(stretch, paths)],
    ]),
  );
  // Each replica counts its own eras. To keep its order after a clock was set back, a file is dated no earlier than its predecessors.
  const latestMs = new Map<string, number>();
  const problems = segments.flatMap((file) => {
    const timeMs = Math.max(file.timeMs, latestMs.get(file.owner) ?? 0);
    latestMs.set(file.owner, timeMs);
    const damage = file.problem ? [`${basename(file.path)}: ${file.problem}`] : [];
    return [...(missingAt.get(file) ?? []), ...damage].map((text) => ({ timeMs, text }));
  });
  return problems.sort((one, other) => one.timeMs - other.timeMs).map(({ text }) => text);
}
