import { basename } from 'node:path';
import type { Stretch } from './histories.js';
import { backupPathOf, compareStamps, type NamedFile } from './names.js';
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

/** Describes the files of revisions that are damaged, and all files that are missing, oldest first. */
export function problemsOf(
  segments: readonly Segment[],
  stretches: readonly Stretch[],
  backups: readonly NamedFile[],
): string[] {
  const paths = new Set(backups.map(({ path }) => path));
  const problems: { readonly file: Segment; readonly text: string }[] = [];
  for (const [index, stretch] of stretches.entries()) {
    const [file] = stretch;
    if (file === undefined) continue;
    const texts = [...missingBetween(stretches[index - 1]?.at(-1), file), ...withoutBase(stretch, paths)];
    for (const text of texts) problems.push({ file, text });
  }
  for (const file of segments)
    if (file.problem) problems.push({ file, text: `${basename(file.path)}: ${file.problem}` });
  return problems.sort((one, other) => compareStamps(one.file, other.file)).map(({ text }) => text);
}
