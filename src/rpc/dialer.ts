import { connect, isIP, type LookupFunction, type Socket } from 'node:net';
import type { Address } from './address.js';
import { HostNames } from './host-names.js';
import { systemLookup } from './system-lookup.js';

/** Time until the peer is tried again with a new socket, beside the earlier ones. */
export const attemptMs = 100;

const systemNames = new HostNames(systemLookup, performance);

export class ConnectTimeout extends Error {}

/** Tries the addresses in turn, and resolves to the first connection. Rejects if all refuse, or if each has had `limitMs`. */
const firstSocket = (addresses: readonly Address[], limitMs: number): Promise<[Socket, Address]> =>
  new Promise((resolve, reject) => {
    const sockets: Socket[] = [];
    let candidates = [...addresses];
    const end = (kept?: Socket): void => {
      clearInterval(attempts);
      clearTimeout(timeout);
      candidates = [];
      for (const socket of sockets.splice(0)) if (socket !== kept) socket.destroy();
    };
    const fail = (error: Error): void => {
      end();
      reject(error);
    };
    const attempt = (): void => {
      const address = candidates.shift();
      if (address === undefined) return;
      candidates.push(address);
      const socket = connect(address, () => {
        end(socket);
        resolve([socket, address]);
      });
      sockets.push(socket);
      socket.once('error', (error) => {
        candidates = candidates.filter((other) => other !== address);
        if (candidates.length === 0) fail(error);
        else attempt();
      });
    };
    const attempts = setInterval(attempt, attemptMs);
    // After a stall, the timer fires before the event of a connection that was accepted in time.
    const timeout = setTimeout(
      () => setImmediate(fail, new ConnectTimeout(`no connection within ${limitMs} ms`)),
      limitMs + attemptMs * (addresses.length - 1),
    );
    attempt();
  });

/** Opens TCP connections to an address whose host can be a name with several IP addresses. */
export class Dialer {
  /** The IP address of the last connection. */
  #reached = '';
  /** The time that the last connection has taken, without the lookup. */
  lastConnectMs = 0;

  constructor(
    private readonly address: Address,
    private readonly names = systemNames,
  ) {}

  /** @param limitMs does not include the lookup */
  async connect(limitMs: number): Promise<Socket> {
    const candidates = await this.#candidates();
    const startMs = performance.now();
    const [socket, reached] = await firstSocket(candidates, limitMs);
    this.lastConnectMs = performance.now() - startMs;
    if (reached.kind === 'tcp') this.#reached = reached.host;
    return socket;
  }

  /** Leads a socket that grpc-js opens to the address of the last connection. */
  readonly lookup: LookupFunction = (_host, { all }, callback) => {
    const address = this.#reached;
    const family = isIP(address);
    setImmediate(() => callback(null, all === true ? [{ address, family }] : address, family));
  };

  async #candidates(): Promise<Address[]> {
    const { address } = this;
    if (address.kind !== 'tcp' || isIP(address.host) !== 0) return [address];
    const hosts = await this.names.addressesOf(address.host);
    // The last one may accept connections and then fail, so the others come first.
    const next = hosts.indexOf(this.#reached) + 1;
    return [...hosts.slice(next), ...hosts.slice(0, next)].map((host) => ({ ...address, host }));
  }
}
