import { exposureText, isExposed, type ExposureOptions, type PlainListener } from '../../server/exposure.js';
import { OptionsError } from '../../bootstrap/members.js';
import type { PeerTls, ServerTls } from '../../server/tls.js';
import type { Terminal } from '../terminal.js';
import type { ServeFlags } from './flags.js';

export type ServerTlsFlags = Pick<ServeFlags, 'tlsCert' | 'tlsKey' | 'tlsCa'>;

/** @throws OptionsError if a file is missing */
export function serverTls({ tlsCert: cert, tlsKey: key, tlsCa: ca }: ServerTlsFlags): ServerTls | undefined {
  if (cert === undefined && key === undefined && ca === undefined) return undefined;
  if (cert === undefined || key === undefined)
    throw new OptionsError('TLS for client connections requires --tls-cert and --tls-key');
  return { cert, key, ...(ca !== undefined && { ca }) };
}

/** @throws OptionsError if a file is missing */
export function peerTls(flags: ServeFlags): PeerTls | undefined {
  const { peerTlsCert: cert, peerTlsKey: key, peerTlsCa: ca } = flags;
  if (cert === undefined && key === undefined && ca === undefined) return undefined;
  if (cert !== undefined && key !== undefined && ca !== undefined) return { cert, key, ca };
  throw new OptionsError(
    'TLS for peer connections requires --peer-tls-cert, --peer-tls-key and --peer-tls-ca',
  );
}

const tlsFlags = {
  tls: '--tls-cert, --tls-key and --tls-ca',
  peerTls: '--peer-tls-cert, --peer-tls-key and --peer-tls-ca',
} as const;

/**
 * Refuses to listen without TLS where other machines can connect. With `--insecure`, only warns.
 * @throws OptionsError
 */
export function checkExposure(
  listeners: readonly PlainListener[],
  { insecure }: ExposureOptions,
  terminal: Terminal,
): void {
  for (const listener of listeners.filter(isExposed)) {
    const problem = exposureText(listener);
    if (insecure) terminal.note(`warning: ${problem}`);
    else
      throw new OptionsError(
        `${problem}; set ${tlsFlags[listener.option ?? 'tls']} (synod certs issues certificates), or accept this with --insecure`,
      );
  }
}
