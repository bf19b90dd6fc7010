import type { RequestMetadata } from '../grpc-server/call.js';

/** In a request, the cluster that the client uses; in an error, that of the replica. Binary, because ids may have any characters. */
export const clusterKey = 'synod-cluster-bin';

/** In the metadata of a unary call: any text that is unique to the call. */
export const requestIdKey = 'synod-request-id';

/** With a request id: when the first attempt of the call began, in decimal milliseconds since 1970. */
export const requestStartKey = 'synod-request-start';

/** The cluster that a request is for; undefined if the client does not restrict it. */
export const requestedCluster = (metadata: RequestMetadata): string | undefined =>
  metadata.getBinary(clusterKey)?.toString('utf8');

/** The metadata of a call that does not arrive through gRPC. Binary entries are given as text. */
export const metadataOf = (entries: Readonly<Record<string, string | undefined>>): RequestMetadata => ({
  get: (name) => entries[name],
  getBinary: (name) => (entries[name] === undefined ? undefined : Buffer.from(entries[name])),
});

/**
 * Sent by a client that has a password. If its token is missing or has expired, its call or stream ends with UNAVAILABLE, so that the
 * client's usual retry follows its next login.
 */
export const loginKey = 'synod-login';

/** The id of an import, with which `synod migrate` reads a store that is closed to other clients. */
export const importKey = 'synod-import';

/** Sent by a client of `KVService` that finds the group of a key by itself. It gets `NOT_HERE` for the keys of other groups. */
export const directKey = 'synod-direct';

/** In a write of the etcd API: the three numbers of `synod.kv.v1.Session`, separated by spaces. */
export const sessionKey = 'synod-session';

/** The cluster id of the group that has the client's session. A replica of another group relays the call. */
export const groupKey = 'synod-group-bin';
