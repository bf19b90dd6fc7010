import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The path of a socket has at most 103 bytes on macOS, where TMPDIR alone takes about 50. */
const pathLimitBytes = 103;
/** The random end of the directory's name, a slash, and the name of a socket. */
const restBytes = 6 + 1 + 24;

/** Creates a temporary directory whose path leaves room for sockets with names of up to 24 bytes. */
export function socketDirectory(prefix: string): Promise<string> {
  const usual = join(tmpdir(), prefix);
  return mkdtemp(Buffer.byteLength(usual) + restBytes <= pathLimitBytes ? usual : join('/tmp', prefix));
}
