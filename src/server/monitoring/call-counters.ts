import { status } from '@grpc/grpc-js';
import type { CallObserver, ServerCall } from '../../grpc-server/call.js';
import type { OperationObserver } from '../../api/kv/pipeline.js';
import type { Method } from '../../api/call/method.js';
import { countRequest } from '../../nodejs/load.js';
import { processSleep } from '../../nodejs/process-sleep.js';
import { toCallError } from '../../rpc/call-error.js';
import { requestedCluster } from '../../rpc/metadata.js';
import { durationBoundsMs, Histogram } from '../../runtime/histogram.js';
import { CallWaits } from './call-waits.js';

const statusCodes = 17;

/** A new clerk asks for the id of the cluster with a call that is refused, and finds the id in the refusal. */
const asksForClusterId = (code: status, call: ServerCall | undefined): boolean =>
  code === status.FAILED_PRECONDITION && call !== undefined && requestedCluster(call.metadata) === '';

/** Counts the calls of one method since the start. */
export class MethodCounters implements CallObserver {
  type: 'unary' | 'server_stream' | 'bidi_stream' = 'unary';
  started = 0;
  /** Calls that have ended, indexed by the status code of gRPC. */
  readonly ended = new Float64Array(statusCodes);
  /** Calls that have asked for the id of the cluster. They count as OK, because etcd's alerts would take their code for a failure. */
  clusterIdRequests = 0;
  readonly durationsMs = new Histogram();
  /** Undefined until a call waits, so that the other methods need no lookup. */
  waits: CallWaits | undefined;

  constructor(
    readonly service: string,
    readonly method: string,
  ) {}

  onStart(): number {
    this.started += 1;
    countRequest();
    if (this.service !== 'grpc.health.v1.Health') processSleep.wake();
    return performance.now();
  }

  onEnd(code: number, startMs: number, call?: ServerCall): void {
    const isClusterIdRequest = asksForClusterId(code, call);
    if (isClusterIdRequest) this.clusterIdRequests += 1;
    const countedCode = isClusterIdRequest ? status.OK : code;
    this.ended[countedCode] = (this.ended[countedCode] ?? 0) + 1;
    const waitedMs = call === undefined ? 0 : (this.waits?.totalMs(call) ?? 0);
    this.durationsMs.record(performance.now() - startMs - waitedMs);
  }
}

/** Operations on keys that have succeeded since the start, through both APIs. */
export interface OperationTotals {
  readonly reads: number;
  /** Includes all transactions. */
  readonly writes: number;
  /** Writes, also failed ones, in each bucket of `durationBoundsMs`; see `quantile`. */
  readonly writeDurations: readonly number[];
}

export const operationNames = { get: 'Get', put: 'Put', append: 'Append', 'put-hash': 'PutHash' } as const;

const reading = /^(Pipeline\.)?(Get|Range)$/;
const writing = /^(Pipeline\.)?(Put|Append|PutHash|DeleteRange|Txn)$/;

/** Counts the calls of clients by method and status code. */
export class CallCounters {
  readonly #methods: MethodCounters[] = [];
  readonly #byPath = new Map<string, MethodCounters>();
  readonly #reads: MethodCounters[] = [];
  readonly #writes: MethodCounters[] = [];

  get methods(): readonly MethodCounters[] {
    return this.#methods;
  }

  /** Adds the counters of `/package.Service/Method`. */
  add(path: string): MethodCounters {
    const [, service = '', method = ''] = path.split('/');
    const counters = new MethodCounters(service, method);
    this.#methods.push(counters);
    this.#byPath.set(path, counters);
    if (reading.test(method)) this.#reads.push(counters);
    if (writing.test(method)) this.#writes.push(counters);
    return counters;
  }

  /** Adds counters for the operations within Pipeline streams, as the methods `Pipeline.Get`, `Pipeline.Put` and so on. */
  addPipeline(path: string): OperationObserver {
    const add = (kind: keyof typeof operationNames) => this.add(`${path}.${operationNames[kind]}`);
    const byKind = { get: add('get'), put: add('put'), append: add('append'), 'put-hash': add('put-hash') };
    return {
      onStart: (kind) => byKind[kind].onStart(),
      onEnd: (kind, outcome, startMs) =>
        byKind[kind].onEnd(outcome instanceof Error ? status[toCallError(outcome).code] : status.OK, startMs),
    };
  }

  /** Stops the clock of a call, and returns a function that starts it again. */
  beginWait(call: Pick<ServerCall, 'path'>): () => void {
    const counters = this.#byPath.get(call.path);
    if (counters === undefined) return () => undefined;
    counters.waits ??= new CallWaits();
    return counters.waits.begin(call);
  }

  /** The transport does not know which of the methods with one request have a stream of responses. */
  noteKinds(methods: readonly Method[]): void {
    const streaming = methods
      .filter(({ handler }) => handler.kind === 'response-stream')
      .map(({ path }) => path);
    for (const counters of this.#methods)
      if (streaming.includes(`/${counters.service}/${counters.method}`)) counters.type = 'server_stream';
  }

  /** Writes that timed out or found no leader. */
  get failedWrites(): number {
    return sum(
      this.#writes.map(
        ({ ended }) => (ended[status.UNAVAILABLE] ?? 0) + (ended[status.DEADLINE_EXCEEDED] ?? 0),
      ),
    );
  }

  totals(): OperationTotals {
    const totals = { reads: 0, writes: 0, writeDurations: [0, ...durationBoundsMs].fill(0) };
    for (const { ended, clusterIdRequests } of this.#reads)
      totals.reads += (ended[status.OK] ?? 0) - clusterIdRequests;
    for (const { started, ended, durationsMs } of this.#writes) {
      if (started === 0) continue;
      totals.writes += ended[status.OK] ?? 0;
      totals.writeDurations = totals.writeDurations.map(
        (count, bucket) => count + (durationsMs.counts[bucket] ?? 0),
      );
    }
    return totals;
  }
}

const sum = (values: Iterable<number>): number => [...values].reduce((total, value) => total + value, 0);
