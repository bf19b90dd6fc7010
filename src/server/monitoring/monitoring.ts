import { setTimeout as sleep } from 'node:timers/promises';
import { diskSpace } from '../../nodejs/disk-space.js';
import type { CallObserver } from '../../grpc-server/call.js';
import type { Page } from '../../grpc-server/plain-response.js';
import { silentLogger, type Logger } from '../../runtime/logger.js';
import type { Given } from '../../bootstrap/members.js';
import { CallCounters } from './call-counters.js';
import { CommitTimes } from './commit-times.js';
import { LogTimes } from './log-times.js';
import type { MetricSources } from './metrics.js';
import { samplingOf } from './trace-sampler.js';
import type { Tracing } from './tracing.js';

export interface TracingOptions {
  /** URL of a receiver of OTLP over HTTP, such as `http://localhost:4318`. Without a path, `/v1/traces` is used. */
  readonly endpoint: string;
  /** Share of the calls without a `traceparent` that are traced. Default: as `OTEL_TRACES_SAMPLER` specifies, or else 0.01. */
  readonly ratio?: number | undefined;
}

interface MonitoringOptions {
  readonly tracing?: TracingOptions;
  readonly dataDirectory?: string;
  readonly logger?: Logger;
  readonly trace?: (event: string) => void;
}

type PageSources = Pick<
  MetricSources,
  'replica' | 'watches' | 'feed' | 'tls' | 'peers' | 'bytes' | 'showsPrefixes'
>;

/** A scrape must succeed while the disk hangs. */
const diskTimeoutMs = 1000;

/** The metrics and traces of one replica. Loads prom-client at the first scrape, and OpenTelemetry only for traces. */
export class Monitoring {
  readonly calls = new CallCounters();
  readonly times = new LogTimes();
  readonly commits = new CommitTimes();
  backups: MetricSources['backups'];
  #tracing: Tracing | undefined;
  /** One request at a time: each would block a thread while the disk hangs. */
  #diskSpace: Promise<MetricSources['disk']> | undefined;

  constructor(private readonly options: Given<MonitoringOptions>) {}

  /** Receives the named points of the storage, and passes them on to the option `trace`. */
  readonly onStorageEvent = (event: string): void => {
    this.times.onStorageEvent(event);
    this.options.trace?.(event);
  };

  /** Returns undefined if traces are off. @param instance names the replica in its traces */
  async startTracing(instance: string): Promise<Tracing | undefined> {
    const { tracing, logger = silentLogger } = this.options;
    if (tracing === undefined) return undefined;
    const sampling = samplingOf(tracing.ratio, logger);
    if (sampling === undefined) return undefined;
    const library = await import('./tracing.js');
    return (this.#tracing = new library.Tracing(tracing.endpoint, sampling, instance, logger));
  }

  readonly observerFor = (path: string, request: 'single' | 'stream'): CallObserver => {
    const counters = this.calls.add(path);
    if (request === 'stream') counters.type = 'bidi_stream';
    return (request === 'single' ? this.#tracing?.observe(path, counters) : undefined) ?? counters;
  };

  async metricsPage(sources: PageSources): Promise<Page> {
    const { metricsPage } = await import('./metrics.js');
    return metricsPage({
      ...sources,
      calls: this.calls,
      times: this.times,
      commits: this.commits,
      backups: this.backups?.isResponsible === true ? this.backups : undefined,
      disk: await this.#measureDisk(),
    });
  }

  async close(): Promise<void> {
    await this.#tracing?.close();
  }

  async #measureDisk(): Promise<MetricSources['disk']> {
    const { dataDirectory } = this.options;
    if (dataDirectory === undefined) return undefined;
    this.#diskSpace ??= diskSpace(dataDirectory)
      .catch(() => undefined)
      .finally(() => (this.#diskSpace = undefined));
    return Promise.race([this.#diskSpace, sleep(diskTimeoutMs, undefined, { ref: false })]);
  }
}
