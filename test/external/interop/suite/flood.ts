import { connect, type ClientHttp2Session } from 'node:http2';
import { KVService, type PutRequest } from '../../../../gen/etcdserverpb/rpc.js';
import { KVServiceService } from '../../../../gen/synod/kv/v1/kv.js';
import { put } from '../../../api/etcd/etcd-client.js';
import { callAt, tokenOf } from '../../../support/users.js';
import { patiently, type Store } from './store.js';

/** Earlier releases remembered 65,536 ids, with 16 MiB of responses. */
const idCount = 66_000;
const longResponseCount = 20;
const concurrentCalls = 200;

/** Makes a call on plain HTTP/2, which takes a fraction of the CPU time of a gRPC library. Rejects unless it succeeds. */
function call(session: ClientHttp2Session, headers: Record<string, string>, message: Buffer): Promise<void> {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  const stream = session.request({
    ':method': 'POST',
    'content-type': 'application/grpc',
    te: 'trailers',
    ...headers,
  });
  stream.end(Buffer.concat([prefix, message])).resume();
  return new Promise((resolve, reject) => {
    let received: Record<string, unknown> = {};
    for (const event of ['response', 'trailers'])
      stream.on(event, (fields: typeof received) => (received = fields));
    stream.on('error', reject).on('close', () => {
      if (received['grpc-status'] === '0') resolve();
      else reject(new Error(`a write of the flood failed: ${JSON.stringify(received)}`));
    });
  });
}

/** Executes many writes with ids, and then some whose responses have 1 MB. They come from the clients' user, whose ids the store would drop first. */
export async function floodWithIds({ members, root }: Store): Promise<void> {
  const token = await patiently(() => tokenOf(callAt(members.address), 'shop'));
  const session = connect(`http://${members.address}`);
  let ids = 0;
  const write = (path: string, message: Buffer) => {
    ids += 1;
    return call(session, { ':path': path, token, 'synod-request-id': `flood-${ids}` }, message);
  };
  const request: PutRequest = put('shop/flood', '');
  const shortPut = KVService.put.requestSerialize(request);
  const putHash = KVServiceService.putHash.requestSerialize({
    key: 'shop/long',
    value: 'x',
    session: undefined,
  });
  const sendPuts = async () => {
    for (let sent = 0; sent < idCount / concurrentCalls; sent += 1) await write(KVService.put.path, shortPut);
  };
  try {
    await Promise.all(Array.from({ length: concurrentCalls }, sendPuts));
    for (let sent = 0; sent < longResponseCount; sent += 1) {
      await root.put('shop/long', 'x'.repeat(1_000_000));
      await write(KVServiceService.putHash.path, putHash);
    }
  } finally {
    session.destroy();
  }
}
