import type { Gauge, Registry } from 'prom-client';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { ReplicaStatus } from '../../replica/status.js';

type ReadMetric = (status: ReplicaStatus) => number;

const metrics: readonly (readonly [name: string, help: string, read: ReadMetric])[] = [
  ['process_resident_memory_bytes', 'Resident memory.', () => process.memoryUsage.rss()],
  ['synod_serving', 'Whether the replica can serve clients.', ({ serving }) => Number(serving)],
  ['synod_leading', 'Whether the replica leads.', ({ id, leader }) => Number(leader?.replica === id)],
  ['synod_keys', 'Number of keys.', ({ keyCount }) => keyCount],
  ['synod_applied_slot', 'The last log slot that was applied.', ({ log }) => log.applied ?? -1],
  ['synod_queued_commands', 'Commands that wait to be proposed.', ({ log }) => log.queuedCommands],
  ['synod_sessions', 'Open sessions of clients.', ({ openSessions }) => openSessions],
  ['synod_log_bytes', 'Size of the log on disk.', ({ storage }) => storage?.logBytes ?? 0],
];

interface Exposition {
  readonly registry: Registry;
  readonly gauges: readonly (readonly [gauge: Gauge, read: ReadMetric])[];
}

/** Metrics for Prometheus. They cost nothing until they are read. */
export class Metrics {
  #exposition: Promise<Exposition> | undefined;

  constructor(private readonly replica: Pick<ServiceBackend, 'status'>) {}

  async page(): Promise<{ readonly type: string; readonly text: string }> {
    this.#exposition ??= createExposition();
    const { registry, gauges } = await this.#exposition;
    const status = this.replica.status();
    for (const [gauge, read] of gauges) gauge.set(read(status));
    return { type: registry.contentType, text: await registry.metrics() };
  }
}

async function createExposition(): Promise<Exposition> {
  const library = await import('prom-client');
  const registry = new library.Registry();
  const registers = [registry];
  return {
    registry,
    gauges: metrics.map(([name, help, read]) => [new library.Gauge({ name, help, registers }), read]),
  };
}
