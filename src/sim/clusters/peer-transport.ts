import type { Hello } from '../../replica/membership/handshake.js';
import type { Replica } from '../../replica/replica.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { SimulatedProcess } from '../core/process.js';
import { remotePeerCall, remoteStream, type MethodEnds, type RemoteMethod } from '../network/calls.js';
import { remoteDuplex } from '../network/streams.js';
import type { OpenTransport } from './simulated-engine.js';

export interface PeerTransportOptions extends Pick<MethodEnds, 'network' | 'from' | 'caller'> {
  /** The process that listens on a host; undefined if there is none. */
  readonly calleeAt: (host: string) => SimulatedProcess | undefined;
  /** The replica that receives a message on a host. Throws if none is running. */
  readonly replicaAt: (host: string) => Replica;
}

/** Connects a replica to its peers over the simulated network. */
export const transportFrom =
  ({ calleeAt, replicaAt, ...near }: PeerTransportOptions): OpenTransport =>
  ({ id, address: host }, registry, engineOf) => {
    const ends = { ...near, to: host, callee: () => calleeAt(host) };
    const peerCall = <Request, Reply>(method: Omit<RemoteMethod<Request, Reply>, keyof MethodEnds>) =>
      remotePeerCall(registry, id, { ...ends, ...method });
    const at = () => engineOf(replicaAt(host));
    return {
      peer: id,
      common: {
        hello: peerCall<Envelope<Hello>, Envelope<Hello>>({
          name: 'hello',
          handle: (request) => replicaAt(host).helloProtocol.handleHello(request),
          mayDuplicate: true,
        }),
        findRenewals: peerCall({
          name: 'find-renewals',
          handle: (request) => replicaAt(host).pendingRenewals.handleQuery(request),
          mayDuplicate: true,
        }),
        pullSnapshot: remoteStream({
          ...ends,
          name: 'pull-snapshot',
          handle: (request: Parameters<Replica['snapshotProvider']['handlePull']>[0], signal) =>
            replicaAt(host).snapshotProvider.handlePull(request, signal),
        }),
      },
      call: (name, handle) =>
        peerCall({ name, handle: (request) => handle(at(), request), mayDuplicate: true }),
      stream: (name, accept, onSend) =>
        remoteDuplex({ ...ends, name, accept: (stream) => accept(at(), stream), onSend, loss: 'message' }),
    };
  };
