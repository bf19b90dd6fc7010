import { resolve } from 'node:path';
import { defaultTrailBytes, leastTrailBytes } from '../bootstrap/defaults.js';
import { OptionsError } from '../bootstrap/members.js';

/** The audit trail; see docs/operate/trail.md. */
export interface TrailOptions {
  /** For this replica alone; created if missing. */
  readonly directory: string;
  /** The oldest files are deleted beyond this size. Default 1 GiB; at least 1 MiB. */
  readonly maxBytes?: number | undefined;
  /** Older files are deleted. Default: no limit. */
  readonly maxAgeMs?: number | undefined;
}

/** @throws OptionsError */
export function checkTrail(options: TrailOptions, dataDirectory: string | undefined): TrailOptions {
  const { directory, maxBytes = defaultTrailBytes, maxAgeMs } = options;
  if (dataDirectory === undefined)
    throw new OptionsError('a replica in memory has no trail; give it a data directory');
  if (typeof directory !== 'string' || directory === '')
    throw new OptionsError('trail.directory must be a path');
  if ([resolve(dataDirectory), resolve(dataDirectory, 'member')].includes(resolve(directory)))
    throw new OptionsError(
      `the trail needs a directory of its own, and ${directory} has the files of the replica`,
    );
  if (!Number.isSafeInteger(maxBytes) || maxBytes < leastTrailBytes)
    throw new OptionsError(
      `the size of the trail must be at least ${leastTrailBytes} bytes, not ${maxBytes}`,
    );
  return { directory, maxBytes, maxAgeMs };
}
