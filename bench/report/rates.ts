import { isDeepStrictEqual } from 'node:util';
import type { Load } from '../plan.js';
import type { Results, Sample, SystemResults } from '../results.js';
import { median, summarize, type Summary } from '../statistics.js';

/** The samples of a load, or none if it was not measured. */
export const samplesOf = (system: SystemResults, load: Load): readonly Sample[] =>
  system.series.find((each) => isDeepStrictEqual(each.load, load))?.samples ?? [];

/** The median of a figure. */
export function figureOf(samples: readonly Sample[], figure: Figure): number | undefined {
  const values = samples.flatMap((sample) => sample[figure] ?? []);
  return values.length === 0 ? undefined : median(values);
}

const rateOf = (samples: readonly Sample[]): number | undefined => figureOf(samples, 'perSecond');

export type Figure = 'perSecond' | 'p99Ms' | 'worstMs' | 'cpuMicroseconds';

/** The ratio of the medians, and the lowest and highest ratio of two samples from the same round. */
export function ratioOf(
  samples: readonly Sample[],
  references: readonly Sample[],
  figure: Figure = 'perSecond',
): Summary | undefined {
  const [own, reference] = [figureOf(samples, figure), figureOf(references, figure)];
  if (own === undefined || reference === undefined || reference === 0) return undefined;
  const ofRounds = samples.flatMap(({ [figure]: value }, round) => {
    const other = references[round]?.[figure] ?? 0;
    return value === null || other === 0 ? [] : [value / other];
  });
  return { ...summarize([...ofRounds, own / reference]), median: own / reference };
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
