import { formatAddress, isWildcard, parseAddress, type Address } from '../rpc/address.js';
import { peerAddressBeside, peerAddressOf } from './addresses.js';
import { OptionsError } from './members.js';
import type { PeerTls, ServerTls } from './tls.js';

/** The addresses on which a replica listens. */
export interface ListenerPlan {
  /** Undefined if clients have no listener of their own. */
  readonly clients: Address | undefined;
  readonly peers: Address;
  /** Whether the listener for peers also serves clients. */
  readonly isShared: boolean;
}

interface Protection {
  readonly tls?: ServerTls | undefined;
  readonly peerTls?: PeerTls | undefined;
  readonly access?: string | undefined;
}

/** Whether clients and peers have different rights or credentials, so that they must never share a listener. */
export const isProtected = ({ tls, peerTls, access }: Protection): boolean =>
  tls !== undefined || peerTls !== undefined || access !== undefined;

/**
 * Decides where a replica listens. Without TLS and access control, the peer address also serves clients unless `listen` names another
 * address for them: the first release had a single address, and its clients keep calling it.
 * @param fallback the address for clients if `listen` is absent
 * @throws OptionsError
 */
export function planListeners(
  addresses: Readonly<Record<'listen' | 'fallback', Address | undefined>> & { readonly peers: Address },
  protection: Protection,
): ListenerPlan {
  const { listen, fallback, peers } = addresses;
  const mayShare = !isProtected(protection);
  if (listen === undefined) {
    if (mayShare || fallback !== undefined) return { clients: fallback, peers, isShared: mayShare };
    throw new OptionsError(
      `no address for clients can be derived from the peer address ${formatAddress(peers)}; set one with --listen`,
    );
  }
  if (!covers(listen, peers)) return { clients: listen, peers, isShared: false };
  if (mayShare) return { clients: undefined, peers: listen, isShared: true };
  throw new OptionsError(
    `with TLS or an access file, clients cannot share the peer address ${formatAddress(peers)}; set another address with --listen`,
  );
}

/** The addresses on which a primary/backup server listens. */
export interface PrimaryBackupListeners {
  readonly listen: string;
  /** Equal to `listen` if the other servers have no listener of their own. */
  readonly peerListen: string;
  /** Whether the listener for clients also serves the other servers. */
  readonly isShared: boolean;
}

/**
 * Like `planListeners` for primary/backup, where the single address of the first release is now the one for clients.
 * @throws RangeError if the listeners must be apart, and no peer address belongs to the one for clients
 */
export function planPrimaryBackupListeners(
  given: {
    readonly address: string;
    readonly listen?: string | undefined;
    readonly peerListen?: string | undefined;
  },
  protection: Protection,
): PrimaryBackupListeners {
  const { address, listen = address, peerListen } = given;
  const isOwn = listen === address || covers(parseAddress(listen), parseAddress(address));
  if (isProtected(protection) || !isOwn || (peerListen !== undefined && peerListen !== listen))
    return { listen, peerListen: peerListen ?? peerAddressOf(listen), isShared: false };
  return { listen, peerListen: peerListen ?? peerAddressBeside(listen) ?? listen, isShared: true };
}

/** Whether a listener on `listen` receives the connections to `address`. */
function covers(listen: Address, address: Address): boolean {
  if (listen.kind === 'unix' || address.kind === 'unix')
    return formatAddress(listen) === formatAddress(address);
  // Port 0 selects another free port each time.
  if (listen.port !== address.port || listen.port === 0) return false;
  if (isWildcard(listen)) return listen.host.includes(':') || !address.host.includes(':');
  return numeric(listen.host) === numeric(address.host);
}

const numeric = (host: string): string => (host === 'localhost' ? '127.0.0.1' : host);
