import { formatAddress, isWildcard, parseAddress, type Address } from '../rpc/address.js';
import { peerAddressBeside, peerAddressOf } from './addresses.js';
import { OptionsError, type Given } from '../bootstrap/members.js';
import type { PlainListener } from './exposure.js';
import type { NodeOptions } from './options.js';

/** The addresses on which a process listens. One of the two is undefined if clients and peers use a single listener. */
export interface ListenerPlan {
  readonly clients: Address | undefined;
  readonly peers: Address | undefined;
  /** The listener that serves both clients and peers, if any. */
  readonly shared: 'clients' | 'peers' | undefined;
}

/** The addresses at which clients and peers connect. They are equal if there is a single listener. */
export interface ListenAddresses {
  readonly listen: string;
  readonly peerListen: string;
}

export function listenAddresses({ clients, peers }: Omit<ListenerPlan, 'shared'>): ListenAddresses {
  const [listen = '', peerListen = listen] = [clients, peers]
    .filter((one) => one !== undefined)
    .map(formatAddress);
  return { listen, peerListen };
}

type Protection = Given<Pick<NodeOptions, 'tls' | 'peerTls' | 'access'>>;

/** Whether clients and peers have different rights or credentials, so that they must never share a listener. */
export const isProtected = ({ tls, peerTls, access }: Protection): boolean =>
  tls !== undefined || peerTls !== undefined || access !== undefined;

export function plainListeners(config: Protection & { readonly listeners: ListenerPlan }): PlainListener[] {
  const { listen, peerListen } = listenAddresses(config.listeners);
  const plain: PlainListener[] = [];
  if (config.tls === undefined) plain.push({ address: listen, option: 'tls' });
  if (config.peerTls === undefined) plain.push({ address: peerListen, option: 'peerTls' });
  return listen === peerListen ? plain.slice(0, 1) : plain;
}

/**
 * Decides where a replica listens. Without TLS and access control, the peer address also serves clients unless `listen` names another
 * address for them.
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
    if (mayShare || fallback !== undefined)
      return { clients: fallback, peers, shared: mayShare ? 'peers' : undefined };
    throw new OptionsError(
      `no address for clients can be derived from the peer address ${formatAddress(peers)}; set one with --listen`,
    );
  }
  if (!covers(listen, peers)) return { clients: listen, peers, shared: undefined };
  if (mayShare) return { clients: undefined, peers: listen, shared: 'peers' };
  throw new OptionsError(
    `with TLS or an access file, clients cannot share the peer address ${formatAddress(peers)}; set another address with --listen`,
  );
}

/**
 * Like `planListeners` for primary/backup, where the address that both can share is the one for clients.
 * @throws RangeError if the listeners must be apart, and no peer address belongs to the one for clients
 */
export function planPrimaryBackupListeners(
  given: {
    readonly address: string;
    readonly listen?: string | undefined;
    readonly peerListen?: string | undefined;
  },
  protection: Protection,
): ListenerPlan {
  const { address, listen = address, peerListen } = given;
  const clients = parseAddress(listen);
  const isOwn = listen === address || covers(clients, parseAddress(address));
  if (isProtected(protection) || !isOwn || (peerListen !== undefined && peerListen !== listen))
    return { clients, peers: parseAddress(peerListen ?? peerAddressOf(listen)), shared: undefined };
  const beside = peerListen === undefined ? peerAddressBeside(listen) : undefined;
  return { clients, peers: beside === undefined ? undefined : parseAddress(beside), shared: 'clients' };
}

/** Whether a listener on `listen` receives the connections to `address`. */
function covers(listen: Address, address: Address): boolean {
  if (listen.kind === 'unix' || address.kind === 'unix')
    return formatAddress(listen) === formatAddress(address);
  // Port 0 selects another free port each time.
  if (listen.port !== address.port || listen.port === 0) return false;
  if (isWildcard(listen)) return true;
  return numeric(listen.host) === numeric(address.host);
}

const numeric = (host: string): string => (host === 'localhost' ? '127.0.0.1' : host);
