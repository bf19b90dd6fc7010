/** Approaches the limits of docs/reference/limits.md that count things other than keys, one after the other. */
import { AuthService, KVService, LeaseService, WatchService } from '../../../../gen/etcdserverpb/rpc.js';
import { KVServiceService } from '../../../../gen/synod/kv/v1/kv.js';
import { callBytes } from '../../../../src/grpc-server/stream.js';
import { requestIdKey } from '../../../../src/rpc/metadata.js';
import { authLimitBytes } from '../../../../src/state/auth/auth.js';
import { defaultSessionParameters, requestIdLimitBytes } from '../../../../src/state/limits.js';
import { requestLimit } from '../../../../src/state/sessions/recent-requests.js';
import { nested, put, puts, range, txn } from '../../../api/etcd/etcd-client.js';
import { shuffled } from '../../../correctness/scenarios/random-choices.js';
import type { Call, Connection } from '../connection.js';
import { around, bytesOf, counts, heapBytes, mebibyte, shortLengths, times } from '../draws.js';
import type { Feature, Load } from '../load.js';
import { watchOfData } from './watches.js';

const nestingLimit = 49;
const metadataLimitBytes = 16 * 1024;
const heapBytesPerLease = 1600;
const openCallsLimitBytes = 128 * mebibyte;

/** Makes about `count` calls, or as many as the time allows. */
function flood(load: Load, count: number, send: (index: number) => Call): Promise<void> {
  const indexes = times(load.scaled(around(load.random, [count])), (index) => index);
  return load.each(indexes, 256, async (index) => load.stage.isOver || send(index).drain());
}

/** Writes many requests to a stream, and reads no response. */
function writeUnread(load: Load, call: Call, request: Uint8Array): Promise<void> {
  for (let count = load.scaled(around(load.random, counts)); count > 0; count -= 1) call.write(request);
  return load.pause(0.1, 0.2);
}

/** Bursts of lists interrupt a flood whenever its count has doubled. */
const isListed = (index: number) => index > 64 && index - 2 ** Math.floor(Math.log2(index)) < 32;

const narrowWatch = watchOfData({ key: bytesOf('limits'), rangeEnd: bytesOf(''), progressNotify: true });

const approaches: Record<string, (load: Load, connection: Connection) => Promise<void>> = {
  'nested transactions': (load, connection) =>
    flood(load, 512, () => {
      let operation = puts('limits', '');
      for (let depth = around(load.random, [nestingLimit]); depth > 1; depth -= 1)
        operation = nested([], [operation]);
      return connection.send(KVService.txn, txn([], [operation]));
    }),
  metadata: (load, connection) =>
    flood(load, 512, () =>
      connection.send(KVService.range, range('limits'), {
        padding: 'a'.repeat(around(load.random, [metadataLimitBytes])),
      }),
    ),
  leases: (load, connection) =>
    flood(load, heapBytes / heapBytesPerLease, (index) =>
      isListed(index)
        ? connection.send(LeaseService.leaseLeases, {})
        : connection.send(LeaseService.leaseGrant, { ID: 0n, TTL: 3600n }),
    ),
  sessions: (load, connection) =>
    flood(load, defaultSessionParameters.sessionLimit / 2, () =>
      connection.send(KVServiceService.openSession, {}),
    ),
  'request ids': (load, connection) =>
    flood(load, requestLimit, (index) =>
      connection.send(KVService.put, put('limits', ''), {
        [requestIdKey]: String(index).padStart(requestIdLimitBytes, '0'),
      }),
    ),
  roles: (load, connection) => {
    const nameBytes = around(load.random, shortLengths);
    return flood(load, authLimitBytes / nameBytes, (index) =>
      isListed(index)
        ? connection.send(AuthService.roleList, {})
        : connection.send(AuthService.roleAdd, { name: String(index).padStart(nameBytes, 'a') }),
    );
  },
  'open calls': (load, connection) => {
    times(load.scaled(openCallsLimitBytes / callBytes), () =>
      connection.send(WatchService.watch, narrowWatch),
    );
    return load.pause(0.1, 0.2);
  },
  'unread watch requests': (load, connection) =>
    writeUnread(
      load,
      connection.open(WatchService.watch.path),
      WatchService.watch.requestSerialize(narrowWatch),
    ),
  'unread renewals': (load, connection) =>
    writeUnread(
      load,
      connection.open(LeaseService.leaseKeepAlive.path),
      LeaseService.leaseKeepAlive.requestSerialize({ ID: -1n }),
    ),
};

export const limits: Feature = async (load) => {
  for (const [name, approach] of shuffled(Object.entries(approaches), load.random)) {
    if (load.stage.isOver) return;
    const replica = load.anyReplica();
    const connection = replica.connect();
    load.verdict.note(`approaching the limit of ${name} at ${replica.name}`);
    await approach(load, connection);
    connection.close();
  }
};
