import { status, type Client, type ServiceError, type StatusObject } from '@grpc/grpc-js';
import { formatAddress } from './address.js';
import { toCallError } from './call-error.js';
import type { ByteStream, ByteStreamEvents, Call } from './call.js';
import { ClosableClient, receiveLimitBytes, unaryCall } from './channel.js';
import { DirectChannel } from './direct/channel.js';
import { fromServiceError } from './status.js';

/** Undefined if the channel is closed, or if interceptors must see its calls. */
function directChannel(channel: Client): DirectChannel | undefined {
  if (!(channel instanceof ClosableClient) || channel.route === undefined) return undefined;
  const { route } = channel;
  return (channel.direct ??= new DirectChannel(() => route.dial(), {
    scheme: route._isSecure() ? 'https' : 'http',
    authority: route.address.kind === 'tcp' ? formatAddress(route.address) : 'localhost',
    receiveLimitBytes,
    onSlowLink: route.onSlowLink,
  }));
}

const identity = (bytes: Buffer): Buffer => bytes;

const interceptedCall = (channel: Client, path: string): Call<Buffer, Buffer> =>
  unaryCall(channel, { path, requestSerialize: identity, responseDeserialize: identity });

/** A unary method with encoded messages, on the connection of the streams. Of the options, only the timeout applies. */
export function byteCall(channel: Client, path: string): Call<Buffer, Buffer> {
  const intercepted = interceptedCall(channel, path);
  return (request, { timeoutMs }) =>
    directChannel(channel)?.request(path, request, timeoutMs) ?? intercepted(request, { timeoutMs });
}

/** As `byteCall`, with a deadline that the server sees. The timeout, the signal and `transferLimitMs` apply. */
export function byteCallWithDeadline(channel: Client, path: string): Call<Buffer, Buffer> {
  const intercepted = interceptedCall(channel, path);
  return (message, options) =>
    directChannel(channel)?.call({ path, message }, options) ?? intercepted(message, options);
}

/** Opens a bidirectional stream. Failures are reported in a later turn. */
export function openByteStream(channel: Client, path: string, events: ByteStreamEvents): ByteStream {
  const direct = directChannel(channel);
  if (direct !== undefined) return direct.open(path, events);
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
