import type { BackupLink } from '../../engines/primary-backup/messages.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { CallError } from '../../rpc/call-error.js';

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

/** Whether no primary/backup server has processed the call at this address. */
const isWrongAddress = (error: unknown): boolean =>
  error instanceof CallError &&
  (error.code === 'UNIMPLEMENTED' || (error.code === 'UNAVAILABLE' && error.reason === 'UNKNOWN'));

/**
 * Reaches a primary/backup server of any release: the first one listens for other servers at its address for clients, and later ones at
 * their peer address. A call that finds no server fails, and the caller's retry uses the other link.
 */
export function eitherLink(first: BackupLink, openSecond: () => BackupLink): BackupLink {
  let second: BackupLink | undefined;
  let current = first;
  let isClosed = false;
  const onFailure = (used: BackupLink, error: unknown): never => {
    if (used === current && !isClosed && isWrongAddress(error))
      current = used === first ? (second ??= openSecond()) : first;
    throw error;
  };
  const call = <Reply>(send: (link: BackupLink) => Promise<Reply>, used = current): Promise<Reply> =>
    send(used).catch((error: unknown) => onFailure(used, error));
  return {
    forward: (message, options) => call((link) => link.forward(message, options)),
    execute: (commands, options) => call((link) => link.execute(commands, options)),
    pullState: async function* (senderView, options) {
      const used = current;
      try {
        yield* used.pullState(senderView, options);
      } catch (error) {
        onFailure(used, error);
      }
    },
    close: () => {
      isClosed = true;
      first.close();
      second?.close();
    },
  };
}
