import { DirectoryInUse, lockLocally } from '../../nodejs/directory-lock.js';
import { makeDirectories } from '../../nodejs/directory.js';
import { syncNodeDirectory } from '../../nodejs/disk.js';
import { describeSystemError } from '../../runtime/errors.js';
import {
  AuthorityError,
  issueCertificates,
  type CertificateFile,
  type IssueOptions,
} from '../../tls/authority.js';
import { directoryRefused, storageFailure, type ExitCode } from '../errors.js';
import { alignColumns, joinLines } from '../layout.js';
import { printResult, type Terminal } from '../terminal.js';

export interface CertsFlags {
  /** The flag `--for`. */
  readonly for: readonly string[];
  readonly hosts?: readonly string[];
  readonly days: number;
  readonly json?: boolean;
}

/** Issues or renews the certificates of a cluster. @throws CommandFailure */
export async function certsCommand(
  directory: string,
  flags: CertsFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { for: names, hosts, days } = flags;
  const certificates = await issueInto(directory, { names, days, ...(hosts && { hosts }) });
  const rows = certificates.map(({ certificate, names: subjects, expires }) => [
    certificate,
    `expires ${expires.toISOString().slice(0, 10)}`,
    subjects.length === 0 ? '' : `for ${subjects.join(', ')}`,
  ]);
  return printResult(terminal, flags, { certificates }, joinLines(alignColumns(rows)));
}

/** Two runs at once would mix the keys of one with the certificates of the other. */
async function issueAlone(directory: string, options: IssueOptions): Promise<readonly CertificateFile[]> {
  await makeDirectories(directory);
  const lock = await lockLocally(directory, 'certs');
  try {
    const issued = await issueCertificates(directory, options);
    await syncNodeDirectory(directory);
    return issued;
  } finally {
    await lock?.release();
  }
}

/** @throws CommandFailure */
export const issueInto = (directory: string, options: IssueOptions): Promise<readonly CertificateFile[]> =>
  issueAlone(directory, options).catch((error: unknown) => {
    if (error instanceof DirectoryInUse) throw directoryRefused(`${directory} is in use by another process`);
    if (error instanceof AuthorityError) throw directoryRefused(error.message);
    if (!(error instanceof Error && 'errno' in error)) throw error;
    throw storageFailure(`${directory}: ${describeSystemError(error)}`);
  });
