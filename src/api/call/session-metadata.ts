import type { RequestMetadata } from '../../grpc-server/call.js';
import { invalidArgument } from '../../replica/requests/call-errors.js';
import { sessionKey } from '../../rpc/metadata.js';
import { clientId, type Session } from '../../state/operation.js';

/** Returns the session of a write of the etcd API. @throws CallError */
export function sessionIn(metadata: RequestMetadata): Session | undefined {
  const text = metadata.get(sessionKey);
  if (text === undefined) return undefined;
  const numbers = /^\d{1,16} \d{1,16} \d{1,16}$/.test(text) ? text.split(' ').map(Number) : [];
  const [id = 0, sequence = 0, acknowledgedThrough = 0] = numbers;
  if (id === 0 || !numbers.every(Number.isSafeInteger))
    throw invalidArgument(
      'BAD_REQUEST',
      `the metadata ${sessionKey} must be "CLIENT_ID SEQUENCE ACKNOWLEDGED_THROUGH", in decimal`,
    );
  return { clientId: clientId(id), sequence, acknowledgedThrough };
}
