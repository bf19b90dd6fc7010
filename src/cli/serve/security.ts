import { isLoopback, parseAddress } from '../../rpc/address.js';
import type { NodeConfig } from '../../server/config.js';
import { listenAddresses } from '../../server/listeners.js';
import { OptionsError } from '../../bootstrap/members.js';
import type { PeerTls, ServerTls } from '../../server/tls.js';
import type { Terminal } from '../terminal.js';

export interface ServerTlsFlags {
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsCa?: string;
}

export const clientTlsRemedy = '--tls-cert, --tls-key and --tls-ca';

export interface PeerTlsFlags {
  readonly peerTlsCert?: string;
  readonly peerTlsKey?: string;
  readonly peerTlsCa?: string;
}

/** @throws OptionsError if a file is missing */
export function serverTls({ tlsCert: cert, tlsKey: key, tlsCa: ca }: ServerTlsFlags): ServerTls | undefined {
  if (cert === undefined && key === undefined && ca === undefined) return undefined;
  if (cert === undefined || key === undefined)
    throw new OptionsError('TLS for client connections requires --tls-cert and --tls-key');
  return { cert, key, ...(ca !== undefined && { ca }) };
}

/** @throws OptionsError if a file is missing */
export function peerTls({
  peerTlsCert: cert,
  peerTlsKey: key,
  peerTlsCa: ca,
}: PeerTlsFlags): PeerTls | undefined {
  if (cert === undefined && key === undefined && ca === undefined) return undefined;
  if (cert !== undefined && key !== undefined && ca !== undefined) return { cert, key, ca };
  throw new OptionsError(
    'TLS for peer connections requires --peer-tls-cert, --peer-tls-key and --peer-tls-ca',
  );
}

/** A listener without TLS. */
export interface PlainListener {
  readonly address: string;
  /** The flags that would enable TLS. */
  readonly remedy: string;
}

export function plainListeners(config: NodeConfig): PlainListener[] {
  const { listen, peerListen } = listenAddresses(config.listeners);
  const plain = [
    ...(config.tls ? [] : [{ address: listen, remedy: clientTlsRemedy }]),
    ...(config.peerTls
      ? []
      : [{ address: peerListen, remedy: '--peer-tls-cert, --peer-tls-key and --peer-tls-ca' }]),
  ];
  return listen === peerListen ? plain.slice(0, 1) : plain;
}

/**
 * Refuses to listen without TLS where other machines can connect. With `--insecure`, only warns.
 * @throws OptionsError
 */
export function checkExposure(
  listeners: readonly PlainListener[],
  { insecure }: { readonly insecure?: boolean },
  terminal: Terminal,
): void {
  for (const { address, remedy } of listeners) {
    if (isLoopback(parseAddress(address))) continue;
    const problem = `${address} can be reached from other machines, and connections are not encrypted or authenticated`;
    if (insecure) terminal.note(`warning: ${problem}`);
    else
      throw new OptionsError(
        `${problem}; set ${remedy} (synod certs issues certificates), or accept this with --insecure`,
      );
  }
}
