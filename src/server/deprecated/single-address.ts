import type { ServiceBackend } from '../../replica/service-backend.js';

type Reporter = Pick<ServiceBackend, 'serving' | 'status'>;

/**
 * Reports the peer address of each member that has not sent its address for clients. The first release had one address for both, and
 * never left it undefined. For clusters whose peer addresses serve clients.
 */
export const withKnownAddresses = (replica: Reporter): Reporter => ({
  get serving() {
    return replica.serving;
  },
  status: () => {
    const status = replica.status();
    return {
      ...status,
      peers: status.peers.map((peer) => ({ ...peer, address: peer.address ?? peer.peerAddress })),
    };
  },
});
