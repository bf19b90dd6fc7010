import { Client, credentials, type ChannelCredentials, type MethodDefinition } from '@grpc/grpc-js';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  ClusterService,
  KVService,
  MaintenanceService,
  PutRequest,
  RangeRequest,
  type StatusResponse,
} from '../../gen/etcdserverpb/rpc.js';
import type { Cluster } from '../systems/system.js';
import { hasExited } from '../systems/workspace.js';

const retryLimitMs = 300_000;

function credentialsOf({ certificates }: Cluster): ChannelCredentials {
  if (certificates === undefined) return credentials.createInsecure();
  const read = (name: string): Buffer => readFileSync(join(certificates, name));
  return credentials.createSsl(read('ca.crt'), read('client.key'), read('client.crt'));
}

/** Calls one member through the etcd API, and does not fail over. */
export class MemberClient {
  readonly #client: Client;

  constructor(cluster: Cluster, port: number) {
    const host = cluster.hosts?.[cluster.ports.indexOf(port)] ?? '127.0.0.1';
    this.#client = new Client(`${host}:${port}`, credentialsOf(cluster), {
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 100,
      'grpc.use_local_subchannel_pool': 1,
      'grpc.ssl_target_name_override': 'localhost',
    });
  }

  async put(key: string, timeoutMs: number, valueBytes = 256): Promise<void> {
    const request = {
      ...PutRequest.decode(Buffer.alloc(0)),
      key: Buffer.from(key),
      value: randomBytes(valueBytes),
    };
    await this.#call(KVService.put, request, timeoutMs);
  }

  async get(key: string, timeoutMs: number): Promise<void> {
    await this.#call(
      KVService.range,
      { ...RangeRequest.decode(Buffer.alloc(0)), key: Buffer.from(key) },
      timeoutMs,
    );
  }

  /** The read is serializable, so a learner serves it too. */
  async hasKey(key: string, timeoutMs: number): Promise<boolean> {
    const request = { ...RangeRequest.decode(Buffer.alloc(0)), key: Buffer.from(key), serializable: true };
    const { kvs } = await this.#call(KVService.range, request, timeoutMs);
    return kvs.length > 0;
  }

  async addLearner(peerUrl: string, timeoutMs: number): Promise<void> {
    await this.#call(ClusterService.memberAdd, { peerURLs: [peerUrl], isLearner: true }, timeoutMs);
  }

  status(timeoutMs: number): Promise<StatusResponse> {
    return this.#call(MaintenanceService.status, {}, timeoutMs);
  }

  close(): void {
    this.#client.close();
  }

  #call<Request, Response>(
    { path, requestSerialize, responseDeserialize }: MethodDefinition<Request, Response>,
    request: Request,
    timeoutMs: number,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + timeoutMs };
      this.#client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        options,
        (error, response) =>
          response === undefined ? reject(error ?? new Error('no response')) : resolve(response),
      );
    });
  }
}

/** Calls each member, and retries while it starts or is overloaded. */
export function callEach<Response>(
  cluster: Cluster,
  call: (client: MemberClient) => Promise<Response>,
): Promise<Response[]> {
  const endMs = Date.now() + retryLimitMs;
  const retry = async (client: MemberClient): Promise<Response> => {
    while (!cluster.processes.some(hasExited)) {
      try {
        return await call(client);
      } catch (error) {
        if (Date.now() > endMs) throw error;
        await sleep(100);
      }
    }
    throw new Error(`a member of ${cluster.name} has exited`);
  };
  const clients = cluster.ports.map((port) => new MemberClient(cluster, port));
  return Promise.all(clients.map((client) => retry(client).finally(() => client.close())));
}

/** Resolves when every member has acknowledged a put. */
export async function untilServing(cluster: Cluster): Promise<Cluster> {
  await callEach(cluster, (client) => client.put('ready', 1000));
  return cluster;
}

export const statusesOf = (cluster: Cluster): Promise<StatusResponse[]> =>
  callEach(cluster, (client) => client.status(1000));

/** The index of the member that leads. */
export async function leaderOf(cluster: Cluster): Promise<number> {
  const index = (await statusesOf(cluster)).findIndex(({ header, leader }) => header?.memberId === leader);
  if (index < 0) throw new Error(`${cluster.name} has no leader`);
  return index;
}
