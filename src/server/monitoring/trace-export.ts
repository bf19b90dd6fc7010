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
  type SpanExporter,
} from '@opentelemetry/sdk-trace';
import type { Logger } from '../../runtime/logger.js';
import { version } from '../../bootstrap/defaults.js';

/** Creates a provider that sends all its spans. It is not registered globally: a program that embeds a replica may have its own. */
export function exportingProvider(endpoint: string, instance: string, logger: Logger): TracerProvider {
  const url = new URL(endpoint);
  if (url.pathname === '/') url.pathname = '/v1/traces';
  const exporter = withFailureLog(new OTLPTraceExporter({ url: url.href }), logger);
  const service = { 'service.name': 'synod', 'service.version': version, 'service.instance.id': instance };
  const detectors = [resourceAttributesEnvDetector, serviceNameEnvDetector];
  return new TracerProvider({
    resource: resourceFromAttributes(service).merge(detectResources({ detectors })),
    sampler: new AlwaysOnSampler(),
    spanProcessors: [new BatchSpanProcessor({ exporter, scheduledDelayMillis: 1000, maxQueueSize: 8192 })],
  });
}

/** Logs the first failure of a series. */
function withFailureLog(exporter: SpanExporter, logger: Logger): SpanExporter {
  let isFailing = false;
  return {
    export: (spans, onResult) =>
      exporter.export(spans, (result) => {
        const { error } = result;
        if (error !== undefined && !isFailing)
          logger.warn('traces-dropped', 'cannot export traces', { error: String(error) });
        isFailing = error !== undefined;
        onResult(result);
      }),
    shutdown: () => exporter.shutdown(),
  };
}
