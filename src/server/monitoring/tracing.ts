import { status } from '@grpc/grpc-js';
import {
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
  TraceFlags,
  type Attributes,
  type Context,
  type Span,
  type Tracer,
} from '@opentelemetry/api';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CallObserver, RequestMetadata } from '../../grpc-server/call.js';
import type { Result } from '../../state/operation.js';
import type { ReceivedRequest } from '../../state/codec/wire.js';
import { toCallError } from '../../rpc/call-error.js';
import type { CallContext } from '../../rpc/handlers.js';
import { requestedCluster } from '../../rpc/status.js';
import { parseTraceparent, traceparentKey } from '../../rpc/traceparent.js';
import type { Logger } from '../../runtime/logger.js';
import { version } from '../defaults.js';
import type { ExecuteFor } from '../services/execute.js';
import { pipelineMethod } from '../../api/kv/pipeline-wire.js';
import { operationNames } from './call-counters.js';
import { TracedSignal, type CommandTimes, type Interval } from './log-times.js';
import { exportingProvider } from './trace-export.js';

/** A receiver that is down must not delay the stop of a replica for longer. */
const flushLimitMs = 800;

/** Probes and status queries would crowd out the calls of applications. */
const untraced = /^\/(grpc|synod\.inspect)\./;

/** Codes that show a failure of the server, and not one of its client. */
const serverErrors: readonly number[] = [
  status.UNKNOWN,
  status.DEADLINE_EXCEEDED,
  status.UNIMPLEMENTED,
  status.INTERNAL,
  status.UNAVAILABLE,
  status.DATA_LOSS,
];

/** The spans of one call. They contain neither keys nor values. */
class CallTrace {
  /** Converts readings of `performance.now` to Unix time. One offset for all spans keeps them nested. */
  readonly #offsetMs = Date.now() + 0.5 - performance.now();
  readonly #span: Span;

  constructor(
    private readonly tracer: Tracer,
    path: string,
    parent: Context,
  ) {
    const [, service, method] = path.split('/');
    const attributes = { 'rpc.system': 'grpc', 'rpc.service': service, 'rpc.method': method };
    const startTime = this.#offsetMs + performance.now();
    this.#span = tracer.startSpan(path.slice(1), { kind: SpanKind.SERVER, attributes, startTime }, parent);
  }

  async execute(
    executeFor: ExecuteFor<ReceivedRequest>,
    { call, signal }: CallContext,
    request: ReceivedRequest,
  ): Promise<Result> {
    const startMs = performance.now();
    try {
      return await executeFor({ call, signal: new TracedSignal(signal, (times) => this.#addCommand(times)) })(
        request,
      );
    } finally {
      const isRead = request.kind === 'read' || operationOf(request) === 'get';
      if (isRead) this.#add('read', { startMs, endMs: performance.now() });
    }
  }

  end(code: number): void {
    this.#span.setAttribute('rpc.grpc.status_code', code);
    if (serverErrors.includes(code)) this.#span.setStatus({ code: SpanStatusCode.ERROR });
    this.#span.end(this.#offsetMs + performance.now());
  }

  #addCommand({ queue, agree, sync, apply }: CommandTimes): void {
    this.#add('queue', queue);
    const agreement = agree && this.#add('agree', agree, { 'synod.batch.commands': agree.commands });
    if (sync !== undefined) this.#add('sync', sync, {}, agreement);
    if (apply !== undefined) this.#add('apply', apply, { 'synod.slot': apply.slot });
  }

  #add(name: string, { startMs, endMs }: Interval, attributes: Attributes = {}, parent = this.#span): Span {
    const options = { attributes, startTime: this.#offsetMs + startMs };
    const span = this.tracer.startSpan(name, options, trace.setSpan(ROOT_CONTEXT, parent));
    span.end(this.#offsetMs + endMs);
    return span;
  }
}

function operationOf(request: ReceivedRequest): keyof typeof operationNames | undefined {
  if (request.kind === 'write') return request.write.kind;
  return request.kind === 'operation' ? request.operation.kind : undefined;
}

/** Traces calls with OpenTelemetry. Samples before the SDK is involved, so that other calls cost almost nothing. */
export class Tracing {
  readonly #provider;
  readonly #tracer: Tracer;
  readonly #calls = new WeakMap<object, CallTrace>();

  constructor(
    endpoint: string,
    private readonly ratio: number,
    instance: string,
    logger: Logger,
  ) {
    this.#provider = exportingProvider(endpoint, instance, logger);
    this.#tracer = this.#provider.getTracer('synod', version);
  }

  /** Adds a span for each sampled call to the observer of a method. */
  observe(path: string, observer: CallObserver): CallObserver {
    if (untraced.test(path)) return observer;
    return {
      onStart: (call) => {
        const parent = this.#sample(call.metadata);
        if (parent !== undefined) this.#calls.set(call, new CallTrace(this.#tracer, path, parent));
        return observer.onStart(call);
      },
      onEnd: (code, startMs, call) => {
        observer.onEnd(code, startMs, call);
        this.#calls.get(call)?.end(code);
      },
    };
  }

  /** Follows the requests of sampled calls through the log. Each operation of a Pipeline stream counts as a call. */
  follow(executeFor: ExecuteFor<ReceivedRequest>): ExecuteFor<ReceivedRequest> {
    return (context) => {
      const { call } = context;
      if ('path' in call && call.path === pipelineMethod.path)
        return this.#followPipeline(executeFor, context);
      const traced = this.#calls.get(call);
      return traced === undefined
        ? executeFor(context)
        : (request) => traced.execute(executeFor, context, request);
    };
  }

  /** Sends the spans that wait. */
  async close(): Promise<void> {
    await Promise.race([
      this.#provider.shutdown().catch(() => undefined),
      sleep(flushLimitMs, undefined, { ref: false }),
    ]);
  }

  #followPipeline(executeFor: ExecuteFor<ReceivedRequest>, context: CallContext) {
    const execute = executeFor(context);
    return (request: ReceivedRequest): Promise<Result> => {
      const parent = this.#sample(context.call.metadata);
      const kind = operationOf(request);
      if (parent === undefined || kind === undefined) return execute(request);
      const traced = new CallTrace(this.#tracer, `${pipelineMethod.path}.${operationNames[kind]}`, parent);
      const result = traced.execute(executeFor, context, request);
      result.then(
        () => traced.end(status.OK),
        (error: unknown) => traced.end(status[toCallError(error).code]),
      );
      return result;
    };
  }

  /** Returns the parent for the span of a call; undefined if the call is not traced. */
  #sample(metadata: RequestMetadata): Context | undefined {
    const parent = parseTraceparent(metadata.get(traceparentKey));
    if (!(parent?.isSampled ?? Math.random() < this.ratio)) return undefined;
    // A new clerk asks for the id of the cluster with a call that always fails.
    if (requestedCluster(metadata) === '') return undefined;
    if (parent === undefined) return ROOT_CONTEXT;
    return trace.setSpanContext(ROOT_CONTEXT, { ...parent, traceFlags: TraceFlags.SAMPLED, isRemote: true });
  }
}
