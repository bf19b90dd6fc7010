import { loadsOf, parts, type Load } from '../../bench/plan.js';
import type { Results, Sample, SystemResults } from '../../bench/results.js';
import { etcdApiName } from '../../bench/systems/select.js';
import { workloads } from '../../bench/workloads.js';

export const sample = (perSecond: number): Sample => ({
  ...{
    perSecond,
    meanMs: 1.25,
    p99Ms: 12.5,
    worstMs: 40,
    failed: 0,
    cpuMicroseconds: 150,
    syncs: 0.5,
    segments: 1.5,
  },
});

const isPut = ({ operation }: Load) => operation === 'put';
const all = loadsOf({
  parts,
  operations: workloads,
  inFlight: [1, 16, 64, 256, 1024],
  keys: 5000,
});

/**
 * A system with so many puts per second, twice as many other requests, and a range of 10 % up and down. Synod has a third of
 * these rates on a fresh cluster.
 */
export function systemResults(
  kind: SystemResults['kind'],
  name: string,
  putsPerSecond: number,
  pauseMs: number,
): SystemResults {
  const rateOf = (load: Load) =>
    (putsPerSecond * (isPut(load) ? 1 : 2)) / (load.kind === 'fresh' && kind === 'synod' ? 3 : 1);
  return {
    ...{ kind, name, version: 'v1', peakBytes: [200 << 20], pausesMs: [pauseMs] },
    series: all
      .filter((load) => load.kind !== 'clerks' || kind === 'synod')
      .map((load) => ({ load, samples: [1.1, 1, 0.9].map((factor) => sample(rateOf(load) * factor)) })),
  };
}

export const results: Results = {
  ...{ measuredAt: '2026-01-02T03:04:05.000Z', machine: '2 processors', syncMs: 0.5, rounds: 3, seconds: 3 },
  arguments: ['--page', 'docs'],
  systems: [
    systemResults('synod', 'omnipaxos', 15_000, 200),
    systemResults('synod', etcdApiName, 12_000, 300),
    systemResults('etcd', 'etcd 3.4.23', 10_000, 1000),
    systemResults('etcd', 'etcd 3.7.4', 8000, 1500),
    systemResults('reference', 'grpc-js echo', 20_000, 0),
  ],
};
