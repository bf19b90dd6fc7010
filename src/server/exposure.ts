// Without TLS, anybody who reaches an address reads or controls the data. Only loopback and Unix sockets are therefore safe by default.

import { OptionsError } from '../bootstrap/members.js';
import { isLoopback, parseAddress } from '../rpc/address.js';

export interface ExposureOptions {
  /** Allows listening without TLS where other machines can connect. Default false. */
  readonly insecure?: boolean;
}

/** A listener without TLS. */
export interface PlainListener {
  readonly address: string;
  /** The option that would enable TLS; undefined if the server has none. */
  readonly option: 'tls' | 'peerTls' | undefined;
}

export const isExposed = ({ address }: PlainListener): boolean => !isLoopback(parseAddress(address));

export const exposureText = ({ address }: PlainListener): string =>
  `${address} can be reached from other machines, and connections are not encrypted or authenticated`;

/** @throws OptionsError */
export function refuseExposure(listeners: readonly PlainListener[], { insecure }: ExposureOptions): void {
  const exposed = listeners.find(isExposed);
  if (exposed === undefined || insecure === true) return;
  const remedy = exposed.option === undefined ? '' : `set the option ${exposed.option}, or `;
  throw new OptionsError(`${exposureText(exposed)}; ${remedy}accept this with insecure: true`);
}
