import type { Client } from '@grpc/grpc-js';
import type { ClientHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import type { WatchedConnection } from './slow-link.js';

/** The private fields of grpc-js that lead to a connection. Its version is exact, and the tests of slow links fail if they change. */
interface ChannelInternals {
  readonly internalChannel?: {
    readonly wrappedSubchannels?: Iterable<{
      readonly child?: { readonly transport?: { readonly session?: ClientHttp2Session } | null };
    }>;
  };
}

/** The open connection of a channel. grpc-js has no public way to send a ping. */
export function connectionOf(channel: Client, mayPing: boolean): WatchedConnection | undefined {
  const { internalChannel } = channel.getChannel() as ChannelInternals;
  for (const { child } of internalChannel?.wrappedSubchannels ?? []) {
    const session = child?.transport?.session;
    if (session === undefined || session.closed || session.destroyed) continue;
    return {
      traffic: session.socket,
      ping: mayPing ? (onResponse) => void session.ping(onResponse) : undefined,
    };
  }
  return undefined;
}

interface SocketInternals {
  readonly _handle?: { readonly writeQueueSize?: number; readStart?(): void } | null;
}

/** node:http2 stops reading until the kernel has taken a whole write. On a slow link, the connection would look silent for seconds. */
export function readDuringWrite(socket: Socket): void {
  const handle = (socket as SocketInternals)._handle;
  if ((handle?.writeQueueSize ?? 0) > 0) handle?.readStart?.();
}
