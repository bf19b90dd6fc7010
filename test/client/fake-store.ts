import type { ReplicaConnection } from '../../src/client/endpoints/endpoint-selector.js';
import {
  clientId,
  type Operation,
  type Request,
  type Result,
  type Session,
} from '../../src/state/operation.js';
import { wrongCluster } from '../../src/replica/requests/call-errors.js';
import type { CallOptions } from '../../src/rpc/call.js';
import { CallError, type CallErrorDetails } from '../../src/rpc/call-error.js';
import type { Clock } from '../../src/runtime/clock.js';

/** Reaction of an endpoint to a request: a result, an error, or no answer until the call ends. */
export type Answer = Result | CallError | 'silence';

export const callError = (details: Partial<CallErrorDetails>): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message: 'refused by the test', ...details });

/** The result of a working store. */
export const granted = (request: Request, nextClientId: () => number): Result => {
  switch (request.kind) {
    case 'open-session':
      return { kind: 'session-opened', clientId: clientId(nextClientId()) };
    case 'close-session':
      return { kind: 'session-closed' };
    case 'operation':
      return operationResult(request.operation);
  }
};

const operationResult = ({ kind }: Operation): Result => {
  switch (kind) {
    case 'get':
      return { kind, value: '', found: false };
    case 'put-hash':
      return { kind, previousValue: '' };
    default:
      return { kind };
  }
};

/** A replica with configurable answers. Records all requests. */
export class FakeEndpoint implements ReplicaConnection {
  readonly requests: Request[] = [];
  isClosed = false;
  /** Requests for other clusters are refused; undefined accepts all, like earlier versions of Synod. */
  clusterId: string | undefined;
  /** Answers operations. Requests that open or close a session do not use it. */
  answer: (request: Request) => Answer = (request) => granted(request, () => 0);
  /** Time until an operation is answered. */
  delayMs = 0;
  /** Answers OpenSession. */
  open: () => Answer;
  /** The leader that each result names. */
  leader: string | undefined;

  constructor(
    readonly address: string,
    private readonly clock: Clock,
    nextClientId: () => number,
  ) {
    this.open = () => granted({ kind: 'open-session' }, nextClientId);
  }

  /** The sessions of all received operations. */
  get sessions(): (Session | undefined)[] {
    return this.requests.flatMap((request) => (request.kind === 'operation' ? [request.session] : []));
  }

  /** Number of received requests of one kind. */
  count(kind: Request['kind']): number {
    return this.requests.filter((request) => request.kind === kind).length;
  }

  execute(request: Request, { timeoutMs, signal, clusterId, onLeader }: CallOptions): Promise<Result> {
    // Like a channel, which does not send a cancelled request.
    if (signal?.aborted) return Promise.reject(callError({ code: 'CANCELLED' }));
    if (this.clusterId !== undefined && clusterId !== undefined && clusterId !== this.clusterId) {
      return Promise.reject(wrongCluster(this.clusterId, clusterId));
    }
    this.requests.push(request);
    const answer = this.#answerTo(request);
    if (answer instanceof CallError) return Promise.reject(answer);
    const isDelayed = request.kind === 'operation' && this.delayMs > 0;
    if (answer !== 'silence' && !isDelayed) {
      if (this.leader !== undefined) onLeader?.(this.leader);
      return Promise.resolve(answer);
    }
    return new Promise((resolve, reject) => {
      if (answer !== 'silence') this.clock.timer(this.delayMs, () => resolve(answer));
      const timer = this.clock.timer(timeoutMs, () => reject(callError({ code: 'DEADLINE_EXCEEDED' })));
      const cancel = () => {
        timer.cancel();
        reject(callError({ code: 'CANCELLED' }));
      };
      signal?.addEventListener('abort', cancel);
    });
  }

  close(): void {
    this.isClosed = true;
  }

  #answerTo(request: Request): Answer {
    switch (request.kind) {
      case 'operation':
        return this.answer(request);
      case 'open-session':
        return this.open();
      case 'close-session':
        return { kind: 'session-closed' };
    }
  }
}
