import type { Client } from '@grpc/grpc-js';
import { OmniPaxosPeerServiceService as definition } from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { OpenDuplex } from '../../rpc/call.js';
import { peerDuplex, servePeerDuplex, type AcceptDuplex } from '../../rpc/peer-duplex.js';
import type { Server } from '../../rpc/server.js';
import { FrequentCodec } from './frequent-wire.js';
import type { Message } from './messages.js';
import { exchangeCodec } from './wire.js';

/** Messages sent together under one header. */
export type Exchange = Envelope<readonly Message[]>;

/** RPC client for one peer. Each call opens a stream, which is one session. */
export interface OmnipaxosLink {
  readonly exchange: OpenDuplex<Exchange>;
}

/** Both directions have the same fields. */
const exchange = {
  method: definition.exchange,
  codec: exchangeCodec,
  directCodec: (): FrequentCodec => new FrequentCodec(),
};

/** Serves a replica as `synod.omnipaxos.v1.OmniPaxosPeerService`. Calls `accept` for each stream that a peer opens. */
export function serveOmnipaxosPeer(
  server: Server,
  registry: PeerRegistry,
  accept: AcceptDuplex<Exchange>,
): void {
  servePeerDuplex(server, registry, exchange, accept);
}

/** Creates the RPC client for one peer. */
export const omnipaxosLink = (registry: PeerRegistry, peer: ReplicaId, channel: Client): OmnipaxosLink => ({
  exchange: peerDuplex(registry, peer, channel, exchange),
});
