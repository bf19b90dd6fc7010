import { setTimeout as sleep } from 'node:timers/promises';
import { MemberClient } from '../load/member-client.js';
import type { Cluster } from '../systems/system.js';

const intervalMs = 20;
const callTimeoutMs = 2000;

export interface Latency {
  readonly calls: number;
  readonly failedCalls: number;
  /** A failed call counts with its timeout. */
  readonly p99Ms: number;
}

/** A client at each of these ports sends a put and a get in every interval, whether or not the last has returned. */
export class SteadyClients {
  #calls: Promise<number | undefined>[] = [];

  constructor(cluster: Cluster, ports: readonly number[], valueBytes: number | undefined) {
    for (const port of ports) {
      const client = new MemberClient(cluster, port);
      const calls = [
        () => client.put(`key-${port}`, callTimeoutMs, valueBytes),
        () => client.get('ready', callTimeoutMs),
      ];
      for (const call of calls)
        setTimeout(() => setInterval(() => this.#send(call), intervalMs), Math.random() * intervalMs);
    }
  }

  /** Measures the calls that begin in the next `durationMs`. */
  async measure(durationMs: number): Promise<Latency> {
    this.#calls = [];
    await sleep(durationMs);
    const results = await Promise.all(this.#calls);
    const sortedMs = results.map((ms) => ms ?? callTimeoutMs).sort((left, right) => left - right);
    return {
      calls: results.length,
      failedCalls: results.filter((ms) => ms === undefined).length,
      p99Ms: sortedMs[Math.floor(0.99 * sortedMs.length)] ?? callTimeoutMs,
    };
  }

  #send(call: () => Promise<void>): void {
    const startMs = performance.now();
    this.#calls.push(
      call().then(
        () => performance.now() - startMs,
        () => undefined,
      ),
    );
  }
}
