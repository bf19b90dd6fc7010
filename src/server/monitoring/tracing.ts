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
import { SamplingDecision, TraceIdRatioBasedSampler } from '@opentelemetry/sdk-trace';
import type { MethodContext } from '../../api/call/context.js';
import { pipelineMethod } from '../../api/kv/pipeline-wire.js';
import type { CallObserver, RequestMetadata } from '../../grpc-server/call.js';
import type { Origin } from '../../replica/queue/origin.js';
import type { Frontend } from '../../replica/requests/proposal.js';
import { toCallError } from '../../rpc/call-error.js';
import type { CallContext } from '../../rpc/handlers.js';
import { requestedCluster } from '../../rpc/metadata.js';
import { parseTraceparent, traceparentKey, type TraceParent } from '../../rpc/traceparent.js';
import type { Logger } from '../../runtime/logger.js';
import { version } from '../../bootstrap/defaults.js';
import { operationNames } from './call-counters.js';
import { TracedSignal, type CommandTimes, type Interval } from './log-times.js';
import { exportingProvider } from './trace-export.js';
import type { Sampling } from './trace-sampler.js';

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

/** A request to the replica, which `send` makes. */
interface TracedRequest<Response> {
  readonly kind: string;
  readonly origin: Origin;
  readonly send: (origin: Origin) => Promise<Response>;
}

type Follow = <Response>(request: TracedRequest<Response>) => Promise<Response>;

const followed =
  (follow: Follow) =>
  (frontend: Frontend): Frontend => ({
    propose: (proposal, origin) =>
      follow({
        kind: proposal.kind === 'write' ? proposal.write.kind : proposal.kind,
        origin,
        send: (traced) => frontend.propose(proposal, traced),
      }),
    read: (isSerializable, origin, scanCost) =>
      follow({ kind: 'read', origin, send: (traced) => frontend.read(isSerializable, traced, scanCost) }),
    get: (operation, origin) =>
      follow({ kind: 'get', origin, send: (traced) => frontend.get(operation, traced) }),
  });

/** The spans of one call. They contain neither keys nor values. */
class CallTrace {
  /** Converts readings of `performance.now` to Unix time. One offset for all spans keeps them nested. */
  readonly #offsetMs = Date.now() + 0.5 - performance.now();
  readonly #span: Span;
  /** A call ends at its deadline, just before the step that it was waiting for. */
  #endMs = Infinity;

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

  async follow<Response>(request: TracedRequest<Response>): Promise<Response> {
    const { origin, kind, send } = request;
    const startMs = performance.now();
    try {
      return await send({
        ...origin,
        signal: new TracedSignal(origin.signal, (times) => this.#addCommand(times)),
      });
    } finally {
      if (kind === 'read' || kind === 'get') this.#add('read', { startMs, endMs: performance.now() });
    }
  }

  end(code: number): void {
    this.#span.setAttribute('rpc.grpc.status_code', code);
    if (serverErrors.includes(code)) this.#span.setStatus({ code: SpanStatusCode.ERROR });
    this.#endMs = performance.now();
    this.#span.end(this.#offsetMs + this.#endMs);
  }

  #addCommand({ queue, agree, sync, apply }: CommandTimes): void {
    this.#add('queue', queue);
    const agreement = agree && this.#add('agree', agree, { 'synod.batch.commands': agree.commands });
    if (sync !== undefined) this.#add('sync', sync, {}, agreement);
    if (apply !== undefined) this.#add('apply', apply, { 'synod.slot': apply.slot });
  }

  #add(name: string, { startMs, endMs }: Interval, attributes: Attributes = {}, parent = this.#span): Span {
    const options = { attributes, startTime: this.#offsetMs + Math.min(startMs, this.#endMs) };
    const span = this.tracer.startSpan(name, options, trace.setSpan(ROOT_CONTEXT, parent));
    span.end(this.#offsetMs + Math.min(endMs, this.#endMs));
    return span;
  }
}

const isOperation = (kind: string): kind is keyof typeof operationNames => kind in operationNames;

/** Traces calls with OpenTelemetry. Samples before the SDK is involved, so that other calls cost almost nothing. */
export class Tracing {
  readonly #provider;
  readonly #tracer: Tracer;
  readonly #byTraceId: TraceIdRatioBasedSampler;
  readonly #calls = new WeakMap<object, CallTrace>();

  constructor(
    endpoint: string,
    private readonly sampling: Sampling,
    instance: string,
    logger: Logger,
  ) {
    this.#byTraceId = new TraceIdRatioBasedSampler(sampling.ratio);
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
  readonly interceptFor = (call: CallContext['call']): MethodContext['intercept'] => {
    if (call.path === pipelineMethod.path)
      return followed((request) => this.#followOperation(call.metadata, request));
    const traced = this.#calls.get(call);
    return traced && followed((request) => traced.follow(request));
  };

  /** Sends the spans that wait. */
  async close(): Promise<void> {
    await this.#provider.shutdown();
  }

  #followOperation<Response>(metadata: RequestMetadata, request: TracedRequest<Response>): Promise<Response> {
    const parent = this.#sample(metadata);
    const { kind, origin, send } = request;
    if (parent === undefined || !isOperation(kind)) return send(origin);
    const traced = new CallTrace(this.#tracer, `${pipelineMethod.path}.${operationNames[kind]}`, parent);
    const response = traced.follow(request);
    response.then(
      () => traced.end(status.OK),
      (error: unknown) => traced.end(status[toCallError(error).code]),
    );
    return response;
  }

  #isSampled(parent: TraceParent | undefined): boolean {
    if (parent === undefined) return Math.random() < this.sampling.ratio;
    if (this.sampling.followsParent) return parent.isSampled;
    const { decision } = this.#byTraceId.shouldSample(ROOT_CONTEXT, parent.traceId);
    return decision === SamplingDecision.RECORD_AND_SAMPLED;
  }

  /** Returns the parent for the span of a call; undefined if the call is not traced. */
  #sample(metadata: RequestMetadata): Context | undefined {
    const parent = parseTraceparent(metadata.get(traceparentKey));
    if (!this.#isSampled(parent)) return undefined;
    // A new clerk asks for the id of the cluster with a call that always fails.
    if (requestedCluster(metadata) === '') return undefined;
    if (parent === undefined) return ROOT_CONTEXT;
    return trace.setSpanContext(ROOT_CONTEXT, { ...parent, traceFlags: TraceFlags.SAMPLED, isRemote: true });
  }
}
