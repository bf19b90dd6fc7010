import { PutRequest } from '../../gen/synod/kv/v1/kv.js';
import type { Request } from '../../src/state/operation.js';
import type { KeyValueRequest } from '../../src/state/codec/wire.js';

/** Decodes the arguments of a write, for servers that execute requests themselves. */
export function withDecodedArguments(request: KeyValueRequest): Request {
  if (request.kind !== 'write') return request;
  const { kind, fields } = request.write;
  const { key, value } = PutRequest.decode(fields);
  return { kind: 'operation', operation: { kind, key, value }, session: request.session };
}
