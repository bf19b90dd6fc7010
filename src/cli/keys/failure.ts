import type { ClerkTarget } from '../../client/clerk.js';
import type { ClerkError, EndpointFailure } from '../../client/errors.js';
import { CommandFailure, type FailureDetails, type FailureKind } from '../errors.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { formatDuration } from '../format.js';

export interface FailedCall {
  readonly command: string;
  readonly writes: boolean;
  readonly target: ClerkTarget;
  readonly timeoutMs: number;
}

const kindOf: Record<ClerkError['kind'], FailureKind> = {
  invalid: 'invalid',
  refused: 'refused',
  'timed-out': 'timed-out',
  aborted: 'interrupted',
  'session-ended': 'session-ended',
};

export function clerkFailure(error: ClerkError, call: FailedCall): CommandFailure {
  const kind = kindOf[error.kind];
  const endpoints = kind === 'timed-out' ? endpointFailures(error, call) : [];
  const message = `${causeText(error, call, endpoints)}${outcomeText(error, call)}`;
  const details: FailureDetails = {
    kind,
    message,
    ...(call.writes ? { outcome: error.outcome } : {}),
    ...(error.reason === undefined ? {} : { reason: error.reason }),
    ...(endpoints.length === 0 ? {} : { endpoints }),
  };
  return new CommandFailure(details);
}

/** The last error of each endpoint. An endpoint without a recorded error has not answered. */
function endpointFailures({ failures }: ClerkError, { target }: FailedCall): EndpointFailure[] {
  const problems = new Map(failures.map(({ endpoint, problem }) => [endpoint, describeCallError(problem)]));
  return (target.endpoints ?? [...problems.keys()]).map((endpoint) => ({
    endpoint,
    problem: problems.get(endpoint) ?? 'no answer in time',
  }));
}

/** Lists the failures on one line. Includes the view service, which may be the only address that the user knows. */
function failuresText(failures: readonly EndpointFailure[], { target: { viewService } }: FailedCall): string {
  const texts = failures.map(({ endpoint, problem }) =>
    endpoint === viewService ? `view service ${endpoint}: ${problem}` : `${endpoint}: ${problem}`,
  );
  const isNamed = viewService === undefined || failures.some(({ endpoint }) => endpoint === viewService);
  return (isNamed ? texts : [`view service ${viewService}: ok`, ...texts]).join('; ');
}

function causeText(error: ClerkError, call: FailedCall, endpoints: readonly EndpointFailure[]): string {
  switch (error.kind) {
    case 'invalid':
    case 'refused':
      return error.message;
    case 'aborted':
      return 'interrupted';
    case 'session-ended':
      return `${call.command} lost its session`;
    case 'timed-out':
      return `${call.command} timed out after ${formatDuration(call.timeoutMs)} (${failuresText(endpoints, call)})`;
  }
}

function outcomeText(error: ClerkError, call: FailedCall): string {
  if (!call.writes || error.kind === 'invalid') return '';
  if (error.outcome === 'unknown') {
    return '; outcome unknown: the write may still be applied, so read the key before retrying';
  }
  return error.kind === 'refused' ? '' : '; nothing was written';
}
