import type { Client } from '@grpc/grpc-js';
import { formatAddress } from './address.js';
import type { ByteStream, ByteStreamEvents, Call } from './call.js';
import { ClosableClient, receiveLimitBytes } from './channel.js';
import { DirectChannel } from './direct/channel.js';

/** @throws TypeError unless the channel is one to a peer */
function directChannel(channel: Client): DirectChannel {
  if (!(channel instanceof ClosableClient) || channel.route === undefined)
    throw new TypeError('only a channel to a peer has a direct connection');
  if (channel.direct !== undefined) return channel.direct;
  const { route } = channel;
  channel.direct = new DirectChannel(() => route.dial(), {
    scheme: route._isSecure() ? 'https' : 'http',
    authority: route.address.kind === 'tcp' ? formatAddress(route.address) : 'localhost',
    receiveLimitBytes,
    onSlowLink: route.onSlowLink,
  });
  if (channel.isClosed) channel.direct.close();
  return channel.direct;
}

/** A unary method with encoded messages, on the connection of the streams. Of the options, only the timeout applies. */
export function byteCall(channel: Client, path: string): Call<Buffer, Buffer> {
  return (request, { timeoutMs }) => directChannel(channel).request(path, request, timeoutMs);
}

/** As `byteCall`, with a deadline that the server sees. The timeout, the signal and `transferLimitMs` apply. */
export function byteCallWithDeadline(channel: Client, path: string): Call<Buffer, Buffer> {
  return (message, options) => directChannel(channel).call({ path, message }, options);
}

/** Opens a bidirectional stream. Failures are reported in a later turn. */
export function openByteStream(channel: Client, path: string, events: ByteStreamEvents): ByteStream {
  return directChannel(channel).open(path, events);
}
