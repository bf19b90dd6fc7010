import type { Histogram } from '../../runtime/histogram.js';

export type Labels = Readonly<Record<string, string | number>>;

/** One value, or one for each set of labels. Undefined where a metric does not apply. */
type Values = number | boolean | undefined | readonly (readonly [Labels, number | boolean | undefined])[];

/** A metric with its present values, in the JSON form of prom-client. */
export interface Family {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly values: readonly {
    readonly metricName?: string;
    readonly labels: Labels;
    readonly value: number;
  }[];
}

const family =
  (type: Family['type']) =>
  (name: string, help: string, values: Values): Family => ({
    name,
    help,
    type,
    values: (typeof values === 'object' ? values : [[{}, values] as const]).flatMap(([labels, value]) =>
      value === undefined ? [] : [{ labels, value: Number(value) }],
    ),
  });

export const counter = family('counter');
export const gauge = family('gauge');

/** Converts milliseconds if the name ends in `_seconds`. */
export function histogram(
  name: string,
  help: string,
  series: Histogram | (readonly [Labels, Histogram])[],
): Family {
  const divisor = name.endsWith('_seconds') ? 1000 : 1;
  const labelled = Array.isArray(series) ? series : [[{}, series] as const];
  const values = labelled.flatMap(([labels, { bounds, counts, sum }]) => {
    let total = 0;
    const buckets = [...bounds.map((bound) => bound / divisor), '+Inf'].map((le, bucket) => {
      total += counts[bucket] ?? 0;
      return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: total };
    });
    return [
      ...buckets,
      { metricName: `${name}_sum`, labels, value: sum / divisor },
      { metricName: `${name}_count`, labels, value: total },
    ];
  });
  return { name, help, type: 'histogram', values };
}
