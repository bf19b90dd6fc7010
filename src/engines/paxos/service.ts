import type { Client } from '@grpc/grpc-js';
import { PaxosPeerServiceService as definition } from '../../../gen/synod/paxos/v1/paxos.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import { peerCall, servePeerMethod } from '../../rpc/peer-method.js';
import type { Server } from '../../rpc/server.js';
import type { PaxosLink } from './messages.js';
import type { PaxosPeer } from './peer.js';
import {
  acceptCodec,
  acceptReplyCodec,
  decideCodec,
  decideReplyCodec,
  learnCodec,
  learnReplyCodec,
  prepareCodec,
  prepareReplyCodec,
  reachCodec,
  reachReplyCodec,
  submitCodec,
  submitReplyCodec,
} from './wire.js';

/** Serves a peer as `synod.paxos.v1.PaxosPeerService`. */
export function servePaxosPeer(server: Server, peer: PaxosPeer): void {
  const { registry } = peer;
  const { prepare, accept, decide, learn, reach, submit } = definition;
  server.slowRequests.add((path) => {
    if (path === accept.path || path === decide.path) peer.transit.onPartOfValue();
  });
  servePeerMethod(server, registry, prepare, prepareCodec, prepareReplyCodec, (request) =>
    peer.handlePrepare(request),
  );
  servePeerMethod(server, registry, accept, acceptCodec, acceptReplyCodec, (request) =>
    peer.handleAccept(request),
  );
  servePeerMethod(server, registry, decide, decideCodec, decideReplyCodec, (request) =>
    peer.handleDecide(request),
  );
  servePeerMethod(server, registry, learn, learnCodec, learnReplyCodec, (request) =>
    peer.handleLearn(request),
  );
  servePeerMethod(server, registry, reach, reachCodec, reachReplyCodec, (request) =>
    peer.handleReach(request),
  );
  servePeerMethod(server, registry, submit, submitCodec, submitReplyCodec, (request) =>
    peer.handleSubmit(request),
  );
}

/** Creates the RPC client for one peer. */
export function paxosLink(registry: PeerRegistry, peer: ReplicaId, channel: Client): PaxosLink {
  return {
    prepare: peerCall(registry, peer, channel, definition.prepare, prepareCodec, prepareReplyCodec),
    accept: peerCall(registry, peer, channel, definition.accept, acceptCodec, acceptReplyCodec),
    decide: peerCall(registry, peer, channel, definition.decide, decideCodec, decideReplyCodec),
    learn: peerCall(registry, peer, channel, definition.learn, learnCodec, learnReplyCodec),
    reach: peerCall(registry, peer, channel, definition.reach, reachCodec, reachReplyCodec),
    submit: peerCall(registry, peer, channel, definition.submit, submitCodec, submitReplyCodec),
  };
}
