import { status, type Client, type ServiceError, type StatusObject } from '@grpc/grpc-js';
import { formatAddress } from './address.js';
import { toCallError } from './call-error.js';
import type { ByteStream, ByteStreamEvents } from './call.js';
import { ClosableClient, receiveLimitBytes } from './channel.js';
import type { CredentialsWithinLimits } from './connect.js';
import { DirectChannel } from './direct/channel.js';
import { fromServiceError } from './status.js';

const directChannel = (route: CredentialsWithinLimits): DirectChannel =>
  new DirectChannel(() => route.dial(), {
    scheme: route._isSecure() ? 'https' : 'http',
    authority: route.address.kind === 'tcp' ? formatAddress(route.address) : 'localhost',
    receiveLimitBytes,
  });

const identity = (bytes: Buffer): Buffer => bytes;

/** Opens a bidirectional stream, on a second connection unless interceptors must see it. Failures are reported in a later turn. */
export function openByteStream(channel: Client, path: string, events: ByteStreamEvents): ByteStream {
  if (channel instanceof ClosableClient && channel.route !== undefined)
    return (channel.direct ??= directChannel(channel.route)).open(path, events);
  try {
    const call = channel.makeBidiStreamRequest(path, identity, identity);
    call.on('data', events.onMessage);
    call.on('error', (error: ServiceError) => events.onEnd(fromServiceError(error)));
    call.on('status', ({ code }: StatusObject) => {
      if (code === status.OK) events.onEnd(undefined);
    });
    return call;
  } catch (error) {
    // The channel is closed.
    queueMicrotask(() => events.onEnd(toCallError(error)));
    return { write: () => undefined, cancel: () => undefined };
  }
}
