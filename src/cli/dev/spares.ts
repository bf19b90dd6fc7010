import { join } from 'node:path';
import type { ClientCredentials } from '../../rpc/client-channel.js';
import { policyCommand } from '../member/policy.js';
import type { Terminal } from '../terminal.js';
import { listDirectory } from './directory.js';

/** Longer than a restart, and than the faults of the page's scripted minute. */
const replaceAfterMs = 15_000;

/** The cluster chooses the ids of spares, so their directories are numbered from 1. */
export const spareDirectory = (directory: string, index: number): string =>
  join(directory, `spare-${index + 1}`);

/** The indexes of the spares that earlier runs have left. They always start, because they may be voters by now. */
export async function existingSpares(directory: string | undefined): Promise<number[]> {
  const names = directory === undefined ? [] : await listDirectory(directory);
  return names
    .flatMap((name) => /^spare-([1-9]\d?)$/.exec(name)?.[1] ?? [])
    .map((number) => Number(number) - 1);
}

/** Lets spares replace lost voters. @throws CommandFailure */
export async function enableReplacement(
  endpoints: readonly string[],
  credentials: ClientCredentials,
  terminal: Terminal,
): Promise<void> {
  await policyCommand(
    { ...credentials.tls, endpoints, timeout: 10_000, logLevel: 'silent', replaceAfter: replaceAfterMs },
    { ...terminal, out: (text) => terminal.note(text.trimEnd()) },
  );
}
