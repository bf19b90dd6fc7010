import { descriptorLimit } from '../nodejs/descriptors.js';
import type { Server } from '../rpc/server.js';
import type { Logger } from '../runtime/logger.js';

/** Parts of the descriptors of this process. What is left is for files, and for connections to other replicas. */
const clientPart = 0.65;
const peerPart = 0.15;

/**
 * Limits the connections of each server, so that the process can always open files and reach its peers.
 * @param clients undefined if all clients use the server for peers
 */
export function limitConnections(
  clients: Server | undefined,
  peers: Server | undefined,
  logger: Logger,
): void {
  const descriptors = descriptorLimit();
  const limit = (server: Server, kind: 'clients' | 'peers', part: number) => {
    const connections = Math.floor(part * descriptors);
    server.limitConnections(connections, () =>
      logger.warn(
        'connection-limit-reached',
        'connection limit reached; new connections replace idle ones or are refused',
        {
          kind,
          connections,
        },
      ),
    );
  };
  if (clients !== undefined) limit(clients, 'clients', clientPart);
  if (peers !== undefined) limit(peers, 'peers', clients === undefined ? clientPart + peerPart : peerPart);
}
