import type {
  JoinRequest as JoinRequestMessage,
  JoinResponse as JoinResponseMessage,
} from '../../../gen/synod/peer/v1/peer.js';
import { isSupportedVersion, stateVersions } from '../../state/versions.js';
import { incarnation, replicaId, type Incarnation } from '../../replicated-log/ids.js';
import { isWildcard, parseAddress } from '../../rpc/address.js';
import { addressFromWire, checkedListing, memberFromWire, memberToWire } from './handshake-wire.js';
import type { JoinedCluster, JoinedDirectory, JoinTerms } from './operations.js';

/** A replica that asks a member for what it needs to take part. */
export interface JoinRequest extends JoinTerms {
  readonly directory: Incarnation;
  /** Its address for the other replicas. */
  readonly address: string;
  /** Undefined for a new directory. */
  readonly joined: JoinedDirectory | undefined;
}

export const joinRequestToWire = ({
  directory,
  address,
  joined,
  needsReservation = false,
  listing,
}: JoinRequest): JoinRequestMessage => ({
  incarnation: directory,
  address,
  clusterId: joined?.clusterId ?? '',
  replicaId: joined?.replica,
  needsReservation,
  name: listing?.name ?? '',
  clientUrls: [...(listing?.clientUrls ?? [])],
});

/** Returns the peer address of a new replica in its canonical form. @throws RangeError */
export function joinAddressFromWire(text: string): string {
  const address = addressFromWire('peer', text);
  if (isWildcard(parseAddress(address)))
    throw new RangeError(`the other replicas cannot connect to ${address}`);
  return address;
}

/** @throws RangeError */
export function joinRequestFromWire(message: JoinRequestMessage): JoinRequest {
  const address = joinAddressFromWire(message.address);
  const { clusterId, replicaId: id } = message;
  return {
    directory: incarnation(message.incarnation),
    address,
    joined: id === undefined ? undefined : { replica: replicaId(id), clusterId },
    needsReservation: message.needsReservation,
    listing: message.name === '' ? undefined : checkedListing(message),
  };
}

export const joinedClusterToWire = (cluster: JoinedCluster): JoinResponseMessage => ({
  replicaId: cluster.replica,
  clusterId: cluster.clusterId,
  engine: cluster.engine,
  sessionParameters: { ...cluster.sessionParameters },
  initialStateVersion: cluster.initialStateVersion,
  founders: cluster.founders.map(memberToWire),
  members: cluster.members.map(memberToWire),
});

/** @throws RangeError */
export function joinedClusterFromWire(message: JoinResponseMessage): JoinedCluster {
  const { clusterId, engine, sessionParameters, initialStateVersion } = message;
  const founders = message.founders.map(memberFromWire);
  if (clusterId === '' || sessionParameters === undefined || founders.length === 0)
    throw new RangeError('the response does not describe a cluster');
  if (!isSupportedVersion(initialStateVersion))
    throw new RangeError(
      `the cluster's log begins with state version ${initialStateVersion}; this version of Synod supports state versions ` +
        `${stateVersions.minimum} to ${stateVersions.maximum}`,
    );
  return {
    replica: replicaId(message.replicaId),
    ...{ clusterId, engine, sessionParameters, initialStateVersion, founders },
    members: message.members.map(memberFromWire),
  };
}
