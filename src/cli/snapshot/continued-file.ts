import { continuationOf } from '../../backup/archive/continuation.js';
import { wrongUsage } from '../errors.js';
import { shellWord } from '../format.js';

/** How a command spells the two choices. */
export interface Choices {
  /** @param history is empty, or the flag `--history` with a space before it */
  readonly latest: (directory: string, history: string) => string;
  readonly fileOnly: string;
}

/** @throws CommandFailure if the restore of a file would lose what the archive beside it has */
export async function refuseContinuedFile(path: string, choices: Choices): Promise<void> {
  const continuation = await continuationOf(path);
  if (continuation === undefined) return;
  const { directory, history, fileRevision, latestRevision } = continuation;
  const more =
    latestRevision > fileRevision
      ? `continues to revision ${latestRevision}`
      : 'has later changes of users or quotas';
  const latest = choices.latest(shellWord(directory), history === undefined ? '' : ` --history ${history}`);
  throw wrongUsage(
    `${path} ends at revision ${fileRevision}, but the archive beside it ${more}. ` +
      `To restore everything, ${latest}. To restore only the file, and lose the rest, add ${choices.fileOnly}`,
  );
}
