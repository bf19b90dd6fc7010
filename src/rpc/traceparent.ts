import { InterceptingCall, type Interceptor } from '@grpc/grpc-js';

/** The header of W3C Trace Context that names the span of the caller. */
export const traceparentKey = 'traceparent';

export interface TraceParent {
  readonly traceId: string;
  readonly spanId: string;
  readonly isSampled: boolean;
}

/** Versions after 00 may append fields. */
const syntax =
  /^(?!ff|00.{54})[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:-[!-~]*)?$/;

/** Returns undefined for a missing or invalid header, which must not fail a call. */
export function parseTraceparent(header: string | undefined): TraceParent | undefined {
  if (header === undefined) return undefined;
  const [, traceId, spanId, flags = ''] = syntax.exec(header) ?? [];
  if (traceId === undefined || spanId === undefined) return undefined;
  return { traceId, spanId, isSampled: parseInt(flags, 16) % 2 === 1 };
}

/** Sends the present `traceparent` with each call that begins. */
export const sendTraceparent =
  (current: () => string | undefined): Interceptor =>
  (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (shared, listener, next) => {
        const header = current();
        const metadata = shared.clone();
        if (header !== undefined && syntax.test(header)) metadata.set(traceparentKey, header);
        next(metadata, listener);
      },
    });
