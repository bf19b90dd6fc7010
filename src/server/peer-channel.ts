import type { Client } from '@grpc/grpc-js';
import type { Socket } from 'node:net';
import { GroupServiceService as groups } from '../../gen/synod/group/v1/group.js';
import type { ConnectToGroup } from '../api/shards/links.js';
import type { Member } from '../replicated-log/peer-registry.js';
import type { PeerScheme } from '../replicated-log/peer-urls.js';
import { parseAddress } from '../rpc/address.js';
import { openChannel, openQuietChannel, streamTo } from '../rpc/channel.js';
import type { OnSocket } from '../rpc/connect.js';
import type { ConnectionTls } from '../tls/connect.js';

/** Opens the channel to another replica. @param address the peer address @throws RangeError if it cannot be parsed */
export const openPeerChannel = (address: string, tls?: ConnectionTls, onSocket?: OnSocket): Client =>
  openChannel(parseAddress(address), [], tls, onSocket);

/** Further streams detect silence only by themselves, and later: pings to 1,000 groups would keep a core busy. */
const pingedStreams = 64;

/** Each stream to another group has its own channel, which would otherwise go on connecting to a replica that is gone. */
export function groupConnector(tls: ConnectionTls | undefined): ConnectToGroup {
  const channels = new Set<Client>();
  return (address) => (events) => {
    const open = channels.size < pingedStreams ? openChannel : openQuietChannel;
    const channel = open(parseAddress(address), [], tls);
    channels.add(channel);
    const stream = streamTo(channel, groups.exchange, undefined)(events);
    const end = (error?: Error): void => {
      stream.end(error);
      channel.close();
      channels.delete(channel);
    };
    return {
      send: (frame) => stream.send(frame),
      linkDelay: stream.linkDelay,
      get pendingBytes() {
        return stream.pendingBytes;
      },
      end,
    };
  };
}

/** Returns the TLS for a peer with this scheme; without one, for a peer with the scheme of this replica. */
export type TlsForScheme = (scheme: PeerScheme | undefined) => ConnectionTls | undefined;

/** As `OnSocket`, for the connections to all peers. */
export type OnPeerSocket = (peer: number, socket: Socket) => void;

/** One channel for each peer. A channel connects again and again until it is closed. */
export class PeerChannels {
  readonly #channels = new Map<number, Client>();
  readonly #schemes = new Map<number, PeerScheme | undefined>();

  constructor(
    private readonly tlsFor: TlsForScheme,
    private readonly onSocket: OnPeerSocket,
  ) {}

  /** Closes the channel to the former address of the peer. */
  open({ id, address, scheme }: Member): Client {
    this.#schemes.set(id, scheme);
    const channel = openPeerChannel(address, this.tlsTo(id), (socket) => this.onSocket(id, socket));
    this.#channels.get(id)?.close();
    this.#channels.set(id, channel);
    return channel;
  }

  /** The TLS with which a peer is dialled at present. */
  tlsTo(peer: number): ConnectionTls | undefined {
    return this.tlsFor(this.#schemes.get(peer));
  }

  /** Closes the channels to all other replicas. */
  retain(peers: readonly number[]): void {
    for (const [id, channel] of this.#channels) {
      if (peers.includes(id)) continue;
      channel.close();
      this.#channels.delete(id);
      this.#schemes.delete(id);
    }
  }
}
