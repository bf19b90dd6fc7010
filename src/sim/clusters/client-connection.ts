import type { ReplicaConnection } from '../../client/endpoint-selector.js';
import { Pipeline, type OpenPipeline } from '../../client/pipeline.js';
import type { Request, Result } from '../../state/operation.js';
import type { OperationFrame, ResultFrame } from '../../state/pipeline-frame.js';
import { PipelineServer } from '../../api/kv/pipeline.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { Duplex, DuplexEvents } from '../../rpc/call.js';
import { Cancellation } from '../../runtime/cancellation.js';
import { remoteCall, type MethodEnds } from '../network/calls.js';
import { remoteDuplex } from '../network/streams.js';
import { simulatedStore, type StoreServer } from './store-service.js';

interface ClientRequest {
  readonly request: Request;
  readonly clusterId: string | undefined;
}

interface ServerReply {
  readonly result: Result;
  readonly leader: string | undefined;
}

export interface ClientConnectionOptions extends MethodEnds {
  /** The server that receives a request. */
  readonly server: () => Pick<ServiceBackend, 'execute' | 'leaderAddress'>;
  /** Its versioned store; undefined if the engine has none. */
  readonly store?: () => StoreServer;
}

/** Connection of a client in another language, which makes unary calls. */
export function clientConnection(options: ClientConnectionOptions): ReplicaConnection {
  const { server, store, ...ends } = options;
  const call = remoteCall<ClientRequest, ServerReply>({
    ...ends,
    name: 'execute',
    handle: async ({ request, clusterId }, signal) => {
      const backend = server();
      const result = await backend.execute(request, signal, clusterId);
      return { result, leader: backend.leaderAddress };
    },
    mayDuplicate: false,
  });
  return {
    address: ends.to,
    execute: async (request, callOptions) => {
      const { result, leader } = await call({ request, clusterId: callOptions.clusterId }, callOptions);
      if (leader !== undefined) callOptions.onLeader?.(leader);
      return result;
    },
    ...(store && { store: simulatedStore(ends, store) }),
    close: () => undefined,
  };
}

/** Connection of a clerk, which sends its operations over Pipeline streams. */
export function clerkConnection(options: ClientConnectionOptions): ReplicaConnection {
  const unary = clientConnection(options);
  const pipeline = new Pipeline(openPipeline(options), options.caller.clock);
  return {
    ...unary,
    execute: (request, callOptions) =>
      request.kind === 'operation'
        ? pipeline.execute(request.operation, request.session, callOptions)
        : unary.execute(request, callOptions),
  };
}

type Frame = OperationFrame | ResultFrame;

const openPipeline =
  ({ server, ...ends }: ClientConnectionOptions): OpenPipeline =>
  (clusterId) =>
  (events) =>
    remoteDuplex<Frame>({
      ...ends,
      name: 'pipeline',
      accept: (stream) => acceptPipeline(stream, server(), clusterId),
      loss: 'stream',
    })({
      onMessage: (frame) => {
        if ('results' in frame) events.onMessage(frame);
      },
      onEnd: events.onEnd,
    });

/** Serves a stream as `server/services/pipeline.ts` does. */
function acceptPipeline(
  stream: Duplex<Frame>,
  backend: Pick<ServiceBackend, 'execute' | 'leaderAddress'>,
  clusterId: string | undefined,
): DuplexEvents<Frame> {
  const ended = new Cancellation();
  const server = new PipelineServer({
    execute: (request) => backend.execute(request, ended, clusterId),
    send: (frame) => stream.send(frame),
    leader: () => backend.leaderAddress,
    members: () => 0,
  });
  return {
    onMessage: (frame) => {
      if ('operations' in frame) server.receive(frame);
    },
    onEnd: () => ended.abort(),
  };
}
