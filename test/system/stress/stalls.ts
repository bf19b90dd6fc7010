/** Every way to ask for a value, by a client that reads none of the responses. */
import { KVService, WatchCreateRequest, WatchService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as TextService, PipelineRequest } from '../../../gen/synod/kv/v1/kv.js';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { put, puts, range, reads, remove, txn } from '../../api/etcd/etcd-client.js';
import { base64 } from '../../gateway/http-client.js';
import type { Connection } from './connection.js';
import { bytesOf, endOf } from './draws.js';

type Stall = (connection: Connection, key: string) => unknown;

/** Each key has a prefix of its own, which is also the name of an election. */
const keyAt = (prefix: string, index: number): string => `${prefix}${index}/key`;
const nameOf = (key: string): string => key.slice(0, key.lastIndexOf('/'));
const listOf = (key: string): [string, string] => [`${nameOf(key)}/`, endOf(`${nameOf(key)}/`)];

const noBytes = Buffer.alloc(0);
const keepsValue = { prevKv: true, ignoreValue: true };

const watch =
  (options: Partial<WatchCreateRequest>): Stall =>
  (to, key) => {
    const value = { ...WatchCreateRequest.decode(noBytes), key: bytesOf(key), ...options };
    to.send(WatchService.watch, { requestUnion: { $case: 'createRequest', value } });
  };

/** These begin before their key is written. */
const streams: Readonly<Record<string, Stall>> = {
  watch: watch({}),
  'watch with prev_kv': watch({ prevKv: true }),
  'watch in fragments': watch({ prevKv: true, fragment: true }),
  observe: (to, key) => to.send(ElectionService.observe, { name: bytesOf(nameOf(key)) }),
  'JSON watch': (to, key) => to.post('/v3/watch', { create_request: { key: base64(key) } }),
};

/** These leave the value as it is. */
const readers: Readonly<Record<string, Stall>> = {
  get: (to, key) => to.send(KVService.range, range(key)),
  'serializable get': (to, key) => to.send(KVService.range, range(key, '', { serializable: true })),
  list: (to, key) => to.send(KVService.range, range(...listOf(key))),
  'streamed get': (to, key) => to.send(KVService.rangeStream, range(key)),
  'streamed list': (to, key) => to.send(KVService.rangeStream, range(...listOf(key))),
  'get in a transaction': (to, key) => to.send(KVService.txn, txn([], [reads(key)])),
  'list in a transaction': (to, key) => to.send(KVService.txn, txn([], [reads(...listOf(key))])),
  'put with prev_kv': (to, key) => to.send(KVService.put, put(key, '', keepsValue)),
  'put in a transaction': (to, key) => to.send(KVService.txn, txn([], [puts(key, '', keepsValue)])),
  leader: (to, key) => to.send(ElectionService.leader, { name: bytesOf(nameOf(key)) }),
  'get of KVService': (to, key) => to.send(TextService.get, { key }),
  pipeline: (to, key) => {
    const operations = [{ tag: 1, sequence: 0, kind: { $case: 'get', value: { key } } } as const];
    to.send(TextService.pipeline, { ...PipelineRequest.decode(noBytes), operations }).end();
  },
  'JSON get': (to, key) => to.post('/v3/kv/range', { key: base64(key) }),
};

/** These return the value and replace it. */
export const replacers = {
  'deletion with prev_kv': (to, key) => to.send(KVService.deleteRange, remove(...listOf(key), true)),
  PutHash: (to, key) => to.send(TextService.putHash, { key, value: 'v', session: undefined }),
} satisfies Record<string, Stall>;

export const stallNames = Object.keys({ ...streams, ...readers });

export interface StallSettings {
  readonly connect: () => Connection;
  /** Resolves when the put has ended. */
  readonly write: (key: string, value: Buffer) => Promise<unknown>;
  readonly prefix: string;
  /** Of values with 1 MB. */
  readonly count: number;
  readonly replace: Stall;
  /** Default: all of `stallNames`. */
  readonly names?: readonly string[];
}

/** A few unread responses of this size defer all further ones of their connection. */
const longValue = Buffer.alloc(1_000_000, 'v');
const blockingCalls = 8;

/**
 * Writes values, and asks for each in all ways before it is replaced. Each way has its own connection, so one that is counted cannot hide
 * one that is not. Returns the connections, which the caller must close.
 */
export async function stallOnValues(settings: StallSettings): Promise<Connection[]> {
  const { connect, write, prefix, count, replace, names = stallNames } = settings;
  const clientsOf = (table: Readonly<Record<string, Stall>>) =>
    Object.entries(table)
      .filter(([name]) => names.includes(name))
      .map(([, stall]) => ({ stall, connection: connect() }));
  const early = clientsOf(streams);
  const late = clientsOf(readers);
  const replacer = connect();
  const connections = [...[...early, ...late].map(({ connection }) => connection), replacer];

  for (const { stall, connection } of early)
    for (let index = 0; index < count; index += 1) stall(connection, keyAt(prefix, index));
  await write(`${prefix}blocking`, longValue);
  for (const connection of connections)
    for (let call = 0; call < blockingCalls; call += 1)
      connection.send(KVService.range, range(`${prefix}blocking`));

  for (let index = 0; index < count; index += 1) {
    const key = keyAt(prefix, index);
    await write(key, longValue);
    for (const { stall, connection } of late) stall(connection, key);
    // The reads have no response to wait for, so a short write gives them time to run.
    await write(`${prefix}pause`, noBytes);
    replace(replacer, key);
  }
  return connections;
}
