/**
 * With ADDRCONFIG, the resolver asks only for the IP versions that this machine has, which spares a query that some name servers drop.
 * But it does not count loopback: without another IPv4 address, it hides 127.0.0.1.
 */
import { ADDRCONFIG } from 'node:dns';
import { lookup } from 'node:dns/promises';

const addressesOf = async (host: string, hints: number): Promise<string[]> =>
  (await lookup(host, { all: true, hints })).map(({ address }) => address);

/** Returns the IP addresses to which this machine may be able to connect. */
export async function systemLookup(host: string): Promise<string[]> {
  // This name usually has both versions, and a server may listen on either.
  if (host === 'localhost') return addressesOf(host, 0);
  // After it has hidden an entry of /etc/hosts, the resolver asks a name server, so the error can be any.
  return addressesOf(host, ADDRCONFIG).catch(() => addressesOf(host, 0));
}
