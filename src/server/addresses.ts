import { formatAddress, isWildcard, parseAddress, type Address } from '../rpc/address.js';

/** Distance from the port for clients up to the port for peers, where only one of the two is given. */
export const peerPortOffset = 100;
/** Distance from the first port of `synod dev` up to that of its page. */
export const pagePortOffset = peerPortOffset - 1;
const peerSocketSuffix = '.peer';
const highestPort = 65_535;

/**
 * The peer address that belongs to an address for clients: 100 ports above it, or the socket with the suffix `.peer`.
 * @throws RangeError if there is no such port, or if the path is too long
 */
export function peerAddressOf(clientAddress: string): string {
  const client = parseAddress(clientAddress);
  if (client.kind === 'unix') return formatAddress(parseAddress(`unix:${client.path}${peerSocketSuffix}`));
  const port = client.port + peerPortOffset;
  if (port <= highestPort) return formatAddress({ ...client, port });
  throw new RangeError(
    `the port for peers is ${peerPortOffset} above the port for clients, ${client.port}, and the highest port is ` +
      `${highestPort}; choose a port up to ${highestPort - peerPortOffset}`,
  );
}

/** Like `peerAddressOf`, but undefined if there is no such address. */
export function peerAddressBeside(clientAddress: string): string | undefined {
  try {
    return peerAddressOf(clientAddress);
  } catch {
    return undefined;
  }
}

/** The address for clients that belongs to a peer address, or undefined: the reverse of `peerAddressOf`. */
export function clientAddressOf(peerAddress: string): string | undefined {
  const peer = parseAddress(peerAddress);
  if (peer.kind === 'tcp') {
    const port = peer.port - peerPortOffset;
    return port > 0 ? formatAddress({ ...peer, port }) : undefined;
  }
  const path = peer.path.slice(0, -peerSocketSuffix.length);
  return path.length > 1 && peer.path.endsWith(peerSocketSuffix) ? `unix:${path}` : undefined;
}

/** A free port of the host that has the peer address. */
export const freePortBeside = (peer: Address): Address => ({ kind: 'tcp', host: hostOf(peer), port: 0 });

/** The address at which clients reach a listener. A wildcard is replaced by the host that has the peer address. */
export const reachableAddress = (listening: Address, peer: Address): Address =>
  listening.kind === 'tcp' && isWildcard(listening) ? { ...listening, host: hostOf(peer) } : listening;

const hostOf = (peer: Address): string => (peer.kind === 'tcp' ? peer.host : '127.0.0.1');
