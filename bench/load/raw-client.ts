import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  RangeRequest,
  TxnRequest,
} from '../../gen/etcdserverpb/rpc.js';
import { GetRequest, PutRequest } from '../../gen/synod/kv/v1/kv.js';
import type { Cluster, Operation } from '../systems/system.js';

const identity = (bytes: Buffer) => bytes;

/** The request as bytes. etcd's PutRequest and RangeRequest have the same fields, so its bytes are equal. */
export function encodeRequest(operation: Operation, key: string, valueBytes: number): Buffer {
  const value = 'v'.repeat(valueBytes);
  switch (operation) {
    case 'put':
      return Buffer.from(PutRequest.encode({ key, value, session: undefined }).finish());
    case 'get':
      return Buffer.from(GetRequest.encode({ key }).finish());
    case 'txn':
      return Buffer.from(TxnRequest.encode(changeIfExists(Buffer.from(key), Buffer.from(value))).finish());
  }
}

/** A transaction as clients of etcd use it: compares the revision of a key, and changes the key or else reads it. */
function changeIfExists(key: Buffer, value: Buffer): TxnRequest {
  const none = Buffer.alloc(0);
  const put = { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  return {
    compare: [
      {
        ...{ key, rangeEnd: none, result: Compare_CompareResult.GREATER, target: Compare_CompareTarget.MOD },
        targetUnion: { $case: 'modRevision', value: 0n },
      },
    ],
    success: [{ request: { $case: 'requestPut', value: put } }],
    failure: [{ request: { $case: 'requestRange', value: { ...RangeRequest.decode(none), key } } }],
  };
}

/** Sends the same bytes to one server of any system. */
export class RawClient {
  readonly #client: Client;

  constructor(port: number, ca?: string) {
    const secure = ca === undefined ? credentials.createInsecure() : credentials.createSsl(readFileSync(ca));
    this.#client = new Client(`127.0.0.1:${port}`, secure, {
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 100,
      'grpc.use_local_subchannel_pool': 1,
    });
  }

  /** Resolves to the bytes of the reply. Rejects if the status is not OK. */
  async call(path: string, request: Buffer, timeoutMs: number): Promise<Buffer> {
    return await new Promise((resolve, reject) => {
      const deadline = Date.now() + timeoutMs;
      const done = (error: ServiceError | null, reply?: Buffer) =>
        reply === undefined ? reject(error ?? new Error('no reply')) : resolve(reply);
      this.#client.makeUnaryRequest(path, identity, identity, request, { deadline }, done);
    });
  }

  close(): void {
    this.#client.close();
  }
}

/** After an overload on a slow machine, etcd 3.4 can take more than 30 s to work off its queue. */
const answerLimitMs = 300_000;

/** Sends a request again and again until it is answered, as while a server starts or works off a queue. */
export async function untilAnswered(
  { ca }: Pick<Cluster, 'ca'>,
  port: number,
  path: string,
  request: Buffer,
): Promise<Buffer> {
  const client = new RawClient(port, ca);
  const endMs = Date.now() + answerLimitMs;
  try {
    for (;;) {
      try {
        return await client.call(path, request, 1000);
      } catch (error) {
        if (Date.now() > endMs) throw error;
        await sleep(50);
      }
    }
  } finally {
    client.close();
  }
}

/** Resolves when every server has answered a put. */
export async function untilServing(cluster: Cluster): Promise<void> {
  const { ports, paths } = cluster;
  const request = encodeRequest('put', 'ready', 1);
  for (const port of ports) await untilAnswered(cluster, port, paths.put, request);
}
