import { getSystemErrorMap } from 'node:util';

export function errorMessage(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return isOverQuota(error) ? error.message.replace(/^[^,]*/, 'EDQUOT: disk quota exceeded') : error.message;
}

/**
 * An expected failure of a request. It has no stack trace: capturing one takes most of the time when thousands of requests fail at
 * once.
 */
export class RequestFailure extends Error {
  constructor(message: string) {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Raises the error as an unhandled rejection, which terminates the process. */
export const crashProcess = (error: unknown): void => {
  void Promise.reject(error instanceof Error ? error : new Error(String(error)));
};

/** Whether this is an error of the operating system with a code such as `ENOENT`. */
export const hasCode = (error: unknown, code: string): boolean =>
  error instanceof Error && 'code' in error && error.code === code;

/**
 * Whether there was no memory for a buffer. The text decides, because the error of V8 has no code, and an error that wraps another one keeps
 * only its text. Newer versions of Node.js use the second text for `Buffer.allocUnsafe`.
 */
export const isAllocationFailure = (error: unknown): boolean =>
  /allocation failed|Failed to allocate memory/.test(errorMessage(error));

/** Node.js has no name for EDQUOT, and reports only its number: that of Linux, or that of macOS and BSD. */
const isOverQuota = (error: unknown): boolean =>
  hasCode(error, 'EDQUOT') ||
  (error instanceof Error && 'errno' in error && (error.errno === -122 || error.errno === -69));

/** Whether the disk, or the quota of the file system, is full. */
export const isDiskFull = (error: unknown): boolean => hasCode(error, 'ENOSPC') || isOverQuota(error);

/** The description of an error of the operating system: `permission denied`. */
export function describeSystemError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (isOverQuota(error)) return 'disk quota exceeded';
  const known = 'errno' in error && typeof error.errno === 'number' && getSystemErrorMap().get(error.errno);
  return known ? known[1] : error.message;
}

/** A signal has stopped the work. */
export class Interruption extends Error {
  constructor(readonly signal: NodeJS.Signals = 'SIGINT') {
    super('interrupted');
  }
}

/** @throws Interruption */
export function checkInterruption({ aborted }: AbortSignal): void {
  if (aborted) throw new Interruption();
}
