import { randomBytes, randomInt } from 'node:crypto';
import type { Stats } from 'node:fs';
import { access, constants, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { keyCountLimit } from '../../check/load/workload.js';
import type { ClerkTarget } from '../../client/clerk.js';
import { describeSystemError } from '../../runtime/errors.js';
import { targetOf, type ClientFlags } from '../client.js';
import { wrongUsage, type CommandFailure } from '../errors.js';
import { formatDuration } from '../format.js';

export interface CheckFlags extends ClientFlags {
  readonly clients: number;
  /** Milliseconds. */
  readonly duration: number;
  /** Requests per second. */
  readonly rate: number;
  readonly prefix: string;
  readonly keys?: number;
  readonly seed?: number;
  readonly picture?: string;
  readonly history?: string;
}

export interface CheckPlan {
  readonly target: ClerkTarget;
  readonly clientCount: number;
  readonly durationMs: number;
  readonly ratePerSecond: number;
  /** For each request. */
  readonly timeoutMs: number;
  /** Unique to the run, so that every key is initially missing, as the checker assumes. */
  readonly keyPrefix: string;
  readonly keyCount: number;
  readonly seed: number;
  readonly pictureFile: string;
  readonly historyFile: string;
  /** Whether the history is written even if it is linearizable. */
  readonly alwaysWritesHistory: boolean;
}

/** The history is kept in memory until the verdict. */
const callLimit = 500_000;
const callsPerKey = 1000;
const fewestKeys = 64;

/** @throws CommandFailure if the flags conflict, or a file cannot be written */
export async function createCheckPlan(flags: CheckFlags): Promise<CheckPlan> {
  const { duration: durationMs, rate: ratePerSecond } = flags;
  const callCount = (durationMs / 1000) * ratePerSecond;
  if (callCount > callLimit) throw tooManyCalls(durationMs, ratePerSecond);
  const runId = randomBytes(4).toString('hex');
  await requireWritable('--picture', flags.picture);
  await requireWritable('--history', flags.history);
  return {
    target: targetOf(flags),
    clientCount: flags.clients,
    durationMs,
    ratePerSecond,
    timeoutMs: flags.timeout,
    keyPrefix: `${flags.prefix}${runId}/`,
    keyCount: flags.keys ?? defaultKeyCount(callCount),
    seed: flags.seed ?? randomInt(2 ** 32),
    pictureFile: flags.picture ?? `synod-check-${runId}.html`,
    historyFile: flags.history ?? `synod-check-${runId}.jsonl`,
    alwaysWritesHistory: flags.history !== undefined,
  };
}

/** The search is linear in the number of requests as long as each key has few requests of unknown outcome. */
const defaultKeyCount = (callCount: number): number =>
  Math.min(keyCountLimit, Math.max(fewestKeys, Math.ceil(callCount / callsPerKey)));

function tooManyCalls(durationMs: number, ratePerSecond: number): CommandFailure {
  const longest = Math.floor(callLimit / ratePerSecond);
  const fastest = Math.floor((callLimit * 1000) / durationMs);
  const lower = fastest >= 1 ? ` or --rate ${fastest}` : '';
  return wrongUsage(
    `--duration ${formatDuration(durationMs)} at --rate ${ratePerSecond} would send ` +
      `${Math.ceil((durationMs / 1000) * ratePerSecond)} requests; the limit is ${callLimit}: ` +
      `use --duration ${longest}s${lower}, or run several checks`,
  );
}

/** Checks an output file before a long run. @throws CommandFailure if it cannot be written */
export async function requireWritable(flag: string, file: string | undefined): Promise<void> {
  if (file === undefined) return;
  const existing = await statusOf(file);
  if (existing?.isDirectory()) throw wrongFile(flag, file, 'it is a directory');
  // An existing file is written in place, so its directory may be read-only, as that of /dev/null is.
  const path = existing === undefined ? dirname(file) : file;
  if (existing === undefined && (await statusOf(path))?.isDirectory() === false)
    throw wrongFile(flag, file, `${path} is not a directory`);
  try {
    await access(path, constants.W_OK);
  } catch (error) {
    throw wrongFile(flag, file, `${path}: ${describeSystemError(error)}`);
  }
}

const statusOf = (path: string): Promise<Stats | undefined> => stat(path).catch(() => undefined);

const wrongFile = (flag: string, file: string, why: string): CommandFailure =>
  wrongUsage(`${flag} ${file} cannot be written (${why}); choose a file in a writable directory`);
