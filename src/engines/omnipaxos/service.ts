import { BinaryWriter } from '@bufbuild/protobuf/wire';
import type { Client } from '@grpc/grpc-js';
import {
  ExchangeRequest,
  OmniPaxosPeerServiceService as definition,
} from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { OpenDuplex } from '../../rpc/call.js';
import { peerDuplex, servePeerDuplex, type AcceptDuplex } from '../../rpc/peer-duplex.js';
import type { Server } from '../../rpc/server.js';
import { bufferOf } from '../../runtime/bytes.js';
import type { Message } from './messages.js';
import { exchangeCodec } from './wire.js';

/** Messages sent together under one header. */
export type Exchange = Envelope<readonly Message[]>;

/** RPC client for one peer. Each call opens a stream, which is one session. */
export interface OmnipaxosLink {
  readonly exchange: OpenDuplex<Exchange>;
}

/** Writes small numbers without a BigInt. */
class Writer extends BinaryWriter {
  override uint64(value: string | number | bigint): this {
    return typeof value === 'number' && value < 2 ** 32 ? this.uint32(value) : super.uint64(value);
  }
}

/** Keeps its buffer. A new writer would allocate several for each message, and copy the entries into each. */
let writer = new Writer();

function serialize(message: ExchangeRequest): Buffer {
  try {
    return bufferOf(ExchangeRequest.encode(message, writer).finish());
  } catch (error) {
    writer = new Writer();
    throw error;
  }
}

/** Both directions have the same fields. */
const exchange = { ...definition.exchange, requestSerialize: serialize, responseSerialize: serialize };

/** Serves a replica as `synod.omnipaxos.v1.OmniPaxosPeerService`. Calls `accept` for each stream that a peer opens. */
export function serveOmnipaxosPeer(
  server: Server,
  registry: PeerRegistry,
  accept: AcceptDuplex<Exchange>,
): void {
  servePeerDuplex(server, registry, exchange, exchangeCodec, accept);
}

/** Creates the RPC client for one peer. */
export const omnipaxosLink = (registry: PeerRegistry, peer: ReplicaId, channel: Client): OmnipaxosLink => ({
  exchange: peerDuplex(registry, peer, channel, exchange, exchangeCodec),
});
