import { setTimeout as sleep } from 'node:timers/promises';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-proto';
import {
  detectResources,
  resourceAttributesEnvDetector,
  resourceFromAttributes,
  serviceNameEnvDetector,
} from '@opentelemetry/resources';
import {
  AlwaysOnSampler,
  BatchSpanProcessor,
  TracerProvider,
  type ReadableSpan,
  type SpanExporter,
  type SpanProcessor,
} from '@opentelemetry/sdk-trace';
import type { Logger } from '../../runtime/logger.js';
import { version } from '../../bootstrap/defaults.js';

const pendingLimit = 8192;
const warningPauseMs = 60_000;
/** A receiver that is down must not delay the stop of a replica for longer. */
const flushLimitMs = 800;

/** Creates a provider that sends all its spans. It is not registered globally: a program that embeds a replica may have its own. */
export function exportingProvider(endpoint: string, instance: string, logger: Logger): TracerProvider {
  const url = new URL(endpoint);
  if (url.pathname === '/') url.pathname = '/v1/traces';
  const service = { 'service.name': 'synod', 'service.version': version, 'service.instance.id': instance };
  const detectors = [resourceAttributesEnvDetector, serviceNameEnvDetector];
  return new TracerProvider({
    resource: resourceFromAttributes(service).merge(detectResources({ detectors })),
    sampler: new AlwaysOnSampler(),
    spanProcessors: [new ExportQueue(new OTLPTraceExporter({ url: url.href }), logger)],
  });
}

/** Sends spans in batches, and logs how many are lost. `BatchSpanProcessor` drops them silently, so its queue must never fill. */
class ExportQueue implements SpanProcessor {
  readonly #batches: BatchSpanProcessor;
  /** Spans that wait or are on their way. */
  #pending = 0;
  /** Lost spans that no warning has counted yet. */
  #dropped = 0;
  #cause = '';
  /** Runs while further warnings are held back. */
  #pause: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(
    exporter: SpanExporter,
    private readonly logger: Logger,
  ) {
    const counting: SpanExporter = {
      export: (spans, onResult) =>
        exporter.export(spans, (result) => {
          this.#pending -= spans.length;
          if (result.error !== undefined) this.#drop(spans.length, String(result.error));
          onResult(result);
        }),
      shutdown: () => exporter.shutdown(),
    };
    this.#batches = new BatchSpanProcessor({
      exporter: counting,
      scheduledDelayMillis: 1000,
      maxQueueSize: pendingLimit,
    });
  }

  onStart(): void {
    // Only ended spans are sent.
  }

  onEnd(span: ReadableSpan): void {
    if (this.#pending >= pendingLimit) {
      this.#drop(1, 'the collector is too slow');
      return;
    }
    this.#pending += 1;
    this.#batches.onEnd(span);
  }

  forceFlush(): Promise<void> {
    return this.#batches.forceFlush();
  }

  async shutdown(): Promise<void> {
    await Promise.race([
      this.#batches.shutdown().catch(() => undefined),
      sleep(flushLimitMs, undefined, { ref: false }),
    ]);
    if (this.#pending > 0) this.#cause = 'the replica has stopped before the collector responded';
    this.#dropped += this.#pending;
    clearTimeout(this.#pause);
    this.#warn();
    this.#isClosed = true;
  }

  #drop(spans: number, cause: string): void {
    // `shutdown` has counted the spans of a late failure.
    if (this.#isClosed) return;
    this.#dropped += spans;
    this.#cause = cause;
    if (this.#pause === undefined) this.#warnAndPause();
  }

  #warnAndPause(): void {
    this.#pause =
      this.#dropped === 0 ? undefined : setTimeout(() => this.#warnAndPause(), warningPauseMs).unref();
    this.#warn();
  }

  #warn(): void {
    if (this.#dropped === 0) return;
    this.logger.warn('traces-dropped', 'cannot export traces', { spans: this.#dropped, error: this.#cause });
    this.#dropped = 0;
  }
}
