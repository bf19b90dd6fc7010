import type { Handler, Method } from './method.js';

/** The stage that rejects every call while the replica is closed for an upgrade; see closed-phase.ts. Later stages can rely on version 18. */
export function requireOpen({ phase }: Method, next: Handler<Buffer>): Handler<Buffer> {
  if (phase === undefined || phase.isOpen) return next;
  const checked =
    <First, Second, Result>(step: (first: First, second: Second) => Result) =>
    (first: First, second: Second): Result => {
      phase.checkOpen();
      return step(first, second);
    };
  switch (next.kind) {
    case 'unary':
      return { kind: next.kind, handle: checked(next.handle.bind(next)) };
    case 'response-stream':
      return { kind: next.kind, handle: checked(next.handle.bind(next)) };
    case 'duplex':
      return { kind: next.kind, open: checked(next.open.bind(next)) };
  }
}
