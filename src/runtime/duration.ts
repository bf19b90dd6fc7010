const unitsMs: readonly (readonly [names: RegExp, ms: number])[] = [
  [/^ns$/, 1e-6],
  [/^[uµ]s$/, 1e-3],
  [/^ms$/, 1],
  [/^s(ec(ond)?s?)?$/, 1000],
  [/^m(in(ute)?s?)?$/, 60_000],
  [/^h((ou)?rs?)?$/, 3_600_000],
  [/^d(ays?)?$/, 86_400_000],
];

/**
 * Parses a duration as etcd's flags have it, such as `1h30m`, or with days and words, such as `2 days 6 hours`. Only 0 needs no unit.
 * @throws RangeError with `expected`
 */
export function durationMsOf(
  text: string,
  expected = 'Expected a duration, for example 30s, 5m or 1h30m',
): number {
  if (text === '0') return 0;
  let totalMs = 0;
  let readLength = 0;
  for (const [part, count, unit = ''] of text.matchAll(/(\d+(?:\.\d*)?|\.\d+) ?([a-zµ]+) ?/gy)) {
    const [, unitMs = NaN] = unitsMs.find(([names]) => names.test(unit)) ?? [];
    totalMs += Number(count) * unitMs;
    readLength += part.length;
  }
  if (text === '' || readLength < text.length || !Number.isFinite(totalMs)) throw new RangeError(expected);
  return totalMs;
}
