import { getSystemErrorMap } from 'node:util';

export const errorMessage = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);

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

/** The description of an error of the operating system: `permission denied`. */
export function describeSystemError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const known = 'errno' in error && typeof error.errno === 'number' && getSystemErrorMap().get(error.errno);
  return known ? known[1] : error.message;
}

/** The operator has stopped the work. */
export class Interruption extends Error {}

/** @throws Interruption */
export function checkInterruption({ aborted }: AbortSignal): void {
  if (aborted) throw new Interruption('interrupted');
}
