import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** A directory for a single test. */
export interface TemporaryDirectory {
  readonly path: string;
  remove(): Promise<void>;
}

export async function temporaryDirectory(): Promise<TemporaryDirectory> {
  const path = await mkdtemp(join(tmpdir(), 'synod-test-'));
  // Replicas of a killed `dev` exit on their own, and may create files until then.
  return { path, remove: () => rm(path, { recursive: true, maxRetries: 30, retryDelay: 100 }) };
}
