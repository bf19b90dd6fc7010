import { status } from '@grpc/grpc-js';
import type { CallStatus } from '../grpc-server/call.js';
import type { HttpExchange } from '../grpc-server/http-exchange.js';

export const jsonType = 'application/json';

/** By gRPC status code. */
const httpStatuses = [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];

/** Over gRPC, these refusals have the code UNAUTHENTICATED. Clients of the gateway choose their exceptions by etcd's. */
const etcdCodes = new Map<string, number>([
  ['etcdserver: user name is empty', status.INVALID_ARGUMENT],
  ['etcdserver: permission denied', status.PERMISSION_DENIED],
]);

/** Ends a response with an error. In a stream, the error is the last line, and sets the HTTP status only if it is the first too. */
export function endWithError(
  exchange: HttpExchange,
  { code, message = '' }: CallStatus,
  place: 'body' | 'first-line' | 'later-line' = 'body',
): void {
  const error = { code: etcdCodes.get(message) ?? code, message };
  if (place !== 'later-line') exchange.begin(httpStatuses[error.code] ?? 500, jsonType);
  exchange.end(Buffer.from(place === 'body' ? JSON.stringify(error) : `${JSON.stringify({ error })}\n`));
}
