import { experimental, type ChannelOptions } from '@grpc/grpc-js';
import { isIP } from 'node:net';
import { formatAddress, parseAddress, type Address } from './address.js';

const scheme = 'synod-host';
/** The option of a channel that holds the `lookup` of its `Dialer`. */
export const lookupOption = 'synod.lookup';

/**
 * Leaves a host name to the `Dialer`, which resolves it for each connection. The resolver of grpc-js keeps an IP address for at
 * least 30 seconds, and a connection to an address that drops packets takes minutes to fail. In Kubernetes, each new pod leaves
 * such an address behind.
 */
class HostResolver implements experimental.Resolver {
  #pending: NodeJS.Immediate | undefined;

  constructor(
    private readonly target: experimental.GrpcUri,
    private readonly listener: experimental.ResolverListener,
    private readonly options: ChannelOptions,
  ) {}

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  updateResolution(): void {
    this.#pending ??= setImmediate(() => {
      // grpc-js passes the whole address to `net.connect`.
      const lookup: unknown = this.options[lookupOption];
      const endpoint = { addresses: [{ ...parseAddress(this.target.path), lookup }] };
      this.listener(experimental.statusOrFromValue([endpoint]), {}, null, '');
    });
  }

  /** Also called when the channel becomes idle. It then needs the address again. */
  destroy(): void {
    clearImmediate(this.#pending);
    this.#pending = undefined;
  }
}

experimental.registerResolver(scheme, HostResolver);

/** The target of a channel to an address. */
export const channelTarget = (address: Address): string =>
  address.kind === 'tcp' && isIP(address.host) === 0
    ? `${scheme}:${formatAddress(address)}`
    : formatAddress(address);
