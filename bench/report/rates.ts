import { isDeepStrictEqual } from 'node:util';
import type { Load } from '../plan.js';
import type { Results, Sample, SystemResults } from '../results.js';
import { median, summarize, type Summary } from '../statistics.js';

/** The samples of a load, or none if it was not measured. */
export const samplesOf = (system: SystemResults, load: Load): readonly Sample[] =>
  system.series.find((each) => isDeepStrictEqual(each.load, load))?.samples ?? [];

/** The median of the requests per second. */
export const rateOf = (samples: readonly Sample[]): number | undefined =>
  samples.length === 0 ? undefined : median(samples.map(({ perSecond }) => perSecond));

/** The ratio of the median rates, and the lowest and highest ratio of two samples from the same round. */
export function ratioOf(samples: readonly Sample[], references: readonly Sample[]): Summary | undefined {
  const [rate, reference] = [rateOf(samples), rateOf(references)];
  if (rate === undefined || reference === undefined || reference === 0) return undefined;
  const ofRounds = samples.flatMap(({ perSecond }, round) => {
    const other = references[round]?.perSecond ?? 0;
    return other === 0 ? [] : [perSecond / other];
  });
  return { ...summarize([...ofRounds, rate / reference]), median: rate / reference };
}

/** The samples of the etcd that is faster under this load. */
export const etcdSamplesOf = ({ systems }: Results, load: Load): readonly Sample[] =>
  systems
    .filter(({ kind }) => kind === 'etcd')
    .map((system) => samplesOf(system, load))
    .sort((one, other) => (rateOf(other) ?? 0) - (rateOf(one) ?? 0))[0] ?? [];

/** All loads of the results. */
export function loadsIn({ systems }: Results): readonly Load[] {
  const loads = systems.flatMap(({ series }) => series.map(({ load }) => load));
  return loads.filter((load, index) => loads.findIndex((each) => isDeepStrictEqual(each, load)) === index);
}
