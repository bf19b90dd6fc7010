import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Handler, Method } from './method.js';
import type { Call } from './call.js';
import { noLeader } from './errors.js';
import type { LeaderMonitor } from './leader-monitor.js';

/** The stage that fails a call with the metadata `hasleader` while there is no leader. */
export function requireLeader({ leader }: Method, next: Handler<Buffer>): Handler<Buffer> {
  if (leader === undefined) return next;
  switch (next.kind) {
    case 'unary':
      return {
        kind: next.kind,
        handle(request, call) {
          if (call.requiresLeader) leader.check();
          return next.handle(request, call);
        },
      };
    case 'response-stream':
      return {
        kind: next.kind,
        handle: (request, call) =>
          call.requiresLeader
            ? whileLed(leader, call, (signal) => next.handle(request, { ...call, signal }))
            : next.handle(request, call),
      };
    case 'duplex':
      return {
        kind: next.kind,
        open(send, call) {
          if (call.requiresLeader) leader.follow(call.signal, () => call.end(noLeader()));
          return next.open(send, call);
        },
      };
  }
}

async function* whileLed(
  leader: LeaderMonitor,
  call: Call,
  responses: (signal: CancelSignal) => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const ended = new Cancellation();
  const lost = new Cancellation();
  call.signal.addEventListener('abort', () => ended.abort());
  lost.addEventListener('abort', () => ended.abort());
  leader.follow(ended, () => lost.abort());
  try {
    yield* responses(ended);
  } catch (error) {
    if (!lost.aborted) throw error;
  } finally {
    ended.abort();
  }
  if (lost.aborted) throw noLeader();
}
