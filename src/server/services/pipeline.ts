import { readOperationFrame } from '../../state/codec/pipeline-wire.js';
import { PipelineServer, type OperationObserver } from '../../api/kv/pipeline.js';
import { serveStream, type HandlerHooks } from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import type { KeyValueRequest } from '../../state/codec/wire.js';
import type { ExecuteFor } from './execute.js';
import { pipelineMethod } from '../../api/kv/pipeline-wire.js';

export interface PipelineHooks extends HandlerHooks {
  readonly operations?: OperationObserver;
}

/** Serves the streams of the Pipeline RPC. */
export function servePipeline(
  server: Server,
  executeFor: ExecuteFor<KeyValueRequest>,
  hooks: PipelineHooks,
  members: () => number,
): void {
  serveStream(
    server,
    pipelineMethod,
    (send, context) => {
      const stream = new PipelineServer({
        execute: executeFor(context),
        send,
        leader: () => hooks.leader?.(),
        members,
        observer: hooks.operations,
      });
      return { onMessage: (frame) => stream.receive(frame), onHalfClose: () => stream.idle() };
    },
    hooks,
    readOperationFrame,
  );
}
