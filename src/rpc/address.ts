import { resolve } from 'node:path';
import { withoutPassword } from '../runtime/secrets.js';

/** An address to listen on or to connect to. */
export type Address =
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number }
  | { readonly kind: 'unix'; readonly path: string };

/**
 * Parses `HOST:PORT`, `[V6]:PORT` or `unix:/PATH`, without control characters.
 * @throws RangeError with the text and the accepted forms, or with the length limit of a path
 */
export function parseAddress(text: string): Address {
  if (/\p{Cc}/u.test(text)) throw notAnAddress(text);
  if (text.startsWith('unix:')) {
    const path = text.slice('unix:'.length).replace(/^\/\/(?=\/)/, '');
    if (path.startsWith('/') && path.length > 1) return { kind: 'unix', path: checkedPath(path) };
  } else {
    const match = /^(?:\[([0-9a-fA-F:.]+(?:%\w+)?)\]|([^:[\]\s/]+)):(\d{1,5})$/.exec(text);
    const host = match?.[1] ?? match?.[2];
    const port = Number(match?.[3]);
    if (host !== undefined && port <= 65535) return { kind: 'tcp', host: host.toLowerCase(), port };
  }
  throw notAnAddress(text);
}

/** Splits an endpoint, which is an address or a URL as etcd has them, into its scheme and the text for `parseAddress`. */
export function splitEndpoint(text: string): { scheme: string | undefined; address: string } {
  const [, scheme, rest = text] = /^(?:(https?|unixs?):\/\/)?(.+?)\/?$/.exec(text) ?? [];
  const isSocket = scheme?.startsWith('unix') === true;
  return { scheme, address: isSocket ? `unix:${resolve(rest)}` : rest.replace(/^:(?=\d+$)/, '0.0.0.0:') };
}

/**
 * Returns the address of an endpoint, for a client that encrypts either all connections or none.
 * @param tlsOption names the option that turns TLS on
 * @throws RangeError if the scheme contradicts `hasTls`
 */
export function withoutScheme(endpoint: string, hasTls: boolean, tlsOption = 'the option tls'): string {
  const { scheme, address } = splitEndpoint(endpoint);
  const subject = `the endpoint ${withoutPassword(endpoint)}`;
  if (scheme?.endsWith('s') === true && !hasTls) throw new RangeError(`${subject} requires ${tlsOption}`);
  if (scheme === 'http' && hasTls)
    throw new RangeError(`${subject} is not encrypted; with ${tlsOption}, write https://`);
  return address;
}

const notAnAddress = (text: string): RangeError =>
  new RangeError(
    `${JSON.stringify(withoutPassword(text))} is not an address: expected HOST:PORT, [V6]:PORT or unix:/PATH, with a port up to 65535`,
  );

/** The operating system silently truncates a longer path of a Unix socket. The smaller limit is that of macOS and BSD. */
function checkedPath(path: string): string {
  const pathLimitBytes = process.platform === 'linux' ? 107 : 103;
  const bytes = Buffer.byteLength(path);
  if (bytes <= pathLimitBytes) return path;
  throw new RangeError(
    `the path of socket "${path}" has ${bytes} bytes; the limit is ${pathLimitBytes}. Choose a shorter one`,
  );
}

/** Returns the canonical text of an address. */
export function formatAddress(address: Address): string {
  if (address.kind === 'unix') return `unix:${address.path}`;
  return address.host.includes(':') ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`;
}

/** Whether a listener on this address accepts connections to every address of the machine. */
export const isWildcard = (address: Address): boolean =>
  address.kind === 'tcp' && (address.host === '0.0.0.0' || /^[0:]+$/.test(address.host));

/** Whether an address is reachable from this machine only. */
export function isLoopback(address: Address): boolean {
  return (
    address.kind === 'unix' ||
    address.host === 'localhost' ||
    address.host === '::1' ||
    /^127(\.\d{1,3}){3}$/.test(address.host)
  );
}

export const isHttpUrl = (text: string): boolean => /^https?:\/\//.test(text) && URL.canParse(text);
