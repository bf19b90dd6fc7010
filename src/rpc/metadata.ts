import type { RequestMetadata } from '../grpc-server/call.js';

/** In a request, the cluster that the client uses; in an error, that of the replica. Binary, because ids may have any characters. */
export const clusterKey = 'synod-cluster-bin';

/** In the metadata of a unary call: any text that is unique to the call. */
export const requestIdKey = 'synod-request-id';

/** The cluster that a request is for; undefined if the client does not restrict it. */
export const requestedCluster = (metadata: RequestMetadata): string | undefined =>
  metadata.getBinary(clusterKey)?.toString('utf8');

/** The metadata of a call that does not arrive through gRPC. Binary entries are given as text. */
export const metadataOf = (entries: Readonly<Record<string, string | undefined>>): RequestMetadata => ({
  get: (name) => entries[name],
  getBinary: (name) => (entries[name] === undefined ? undefined : Buffer.from(entries[name])),
});
