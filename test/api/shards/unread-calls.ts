import { connect } from 'node:http2';
import type { Stub } from '../../../src/api/table.js';

/** Makes calls on a new connection, and reads no response. */
export function unreadCalls<Request>(
  address: string,
  stub: Stub<Request, unknown>,
  request: NoInfer<Request>,
  count: number,
  initialWindowSize = 0,
) {
  const session = connect(`http://${address}`, {
    settings: { initialWindowSize },
    peerMaxConcurrentStreams: count,
  });
  session.on('error', () => undefined);
  const message = Buffer.concat([Buffer.alloc(5), stub.requestSerialize(request)]);
  message.writeUInt32BE(message.length - 5, 1);
  const headers = {
    ':method': 'POST',
    ':path': stub.path,
    'content-type': 'application/grpc',
    te: 'trailers',
  };
  const begun = new Promise((resolve) => {
    for (let index = 0; index < count; index += 1)
      session.request(headers).on('response', resolve).on('close', resolve).on('error', resolve).end(message);
  });
  return { begun, close: () => session.destroy() };
}
