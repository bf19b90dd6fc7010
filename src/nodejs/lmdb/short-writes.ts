import { constants } from 'node:os';
import type { WriterResponse } from './database.js';

const attempts = 4;

/**
 * LMDB reports a write that a full disk has cut short as EIO, and another process may have freed space by the time that it is measured.
 * So the commit is retried. Unlike the retry of a sync, this is safe: it writes every page again.
 */
export async function withoutShortWrites(
  commit: () => Promise<WriterResponse>,
  isDiskFull: () => boolean | Promise<boolean>,
): Promise<WriterResponse> {
  for (let attempt = 1; ; attempt += 1) {
    const failure = await commit();
    if (failure?.code !== constants.errno.EIO) return failure;
    if (await isDiskFull()) return { ...failure, code: constants.errno.ENOSPC };
    if (attempt === attempts) return failure;
  }
}
