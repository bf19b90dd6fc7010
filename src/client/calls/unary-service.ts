import { KVServiceService as definition } from '../../../gen/synod/kv/v1/kv.js';
import type { Call } from '../../rpc/call.js';
import { clientId, type Request, type Result } from '../../state/operation.js';
import type { StoreTransport } from '../store/service.js';

type Transport = Pick<StoreTransport, 'unary'>;

/** Executes requests with the unary methods of KVService. */
export function executeOver(forSessions: Transport, forKeys: Transport): Call<Request, Result> {
  const openSession = forSessions.unary(definition.openSession);
  const closeSession = forSessions.unary(definition.closeSession);
  const get = forKeys.unary(definition.get);
  const putHash = forKeys.unary(definition.putHash);
  const writes = { put: forKeys.unary(definition.put), append: forKeys.unary(definition.append) };
  return async (request, options) => {
    if (request.kind === 'open-session') {
      const opened = await openSession({}, options);
      return { kind: 'session-opened', clientId: clientId(opened.clientId) };
    }
    if (request.kind === 'close-session') {
      await closeSession({ clientId: request.clientId }, options);
      return { kind: 'session-closed' };
    }
    const { operation, session } = request;
    const { kind, key } = operation;
    if (kind === 'get') return { kind, ...(await get({ key }, options)) };
    const write = { key, value: operation.value, session };
    if (kind === 'put-hash') return { kind, ...(await putHash(write, options)) };
    await writes[kind](write, options);
    return { kind };
  };
}
