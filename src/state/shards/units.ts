import type { UnitRule } from '../../../gen/synod/shard/v1/state.js';
import { overlaps, prefixSpan, type Span } from '../mvcc/spans.js';

/** The rule with the longest matching prefix. @param rules sorted by prefix */
export const ruleOf = (rules: readonly UnitRule[], key: string): UnitRule | undefined =>
  rules.findLast(({ prefix }) => key.startsWith(prefix));

/** The keys that always stay with a key. Undefined stands for the unit of all keys that no rule covers. */
export function unitOf(rules: readonly UnitRule[], key: string): Span | undefined {
  const rule = ruleOf(rules, key);
  if (rule === undefined) return undefined;
  for (let position = rule.prefix.length, segments = 0; segments < rule.depth;) {
    const slash = key.indexOf('/', position);
    if (slash < 0) break;
    if (slash > position) segments += 1;
    position = slash + 1;
    if (segments === rule.depth) return prefixSpan(key.slice(0, position));
  }
  return { start: key, end: `${key}\0` };
}

/** Returns a key of the spans that is not in the unit of their first key. */
export function keyOfOtherUnit(rules: readonly UnitRule[], spans: readonly Span[]): string | undefined {
  const unit = unitOf(rules, spans[0]?.start ?? '');
  for (const span of spans) {
    if (unit === undefined) {
      const rule = rules.find(({ prefix }) => overlaps(prefixSpan(prefix), span));
      if (rule !== undefined) return rule.prefix > span.start ? rule.prefix : span.start;
    } else if (span.start < unit.start || span.start >= unit.end) return span.start;
    else if (span.end > unit.end) return unit.end;
  }
  return undefined;
}

export function isBetweenUnits(rules: readonly UnitRule[], border: string): boolean {
  const unit = unitOf(rules, border);
  if (unit !== undefined) return unit.start === border;
  return border === '' || rules.some(({ prefix }) => prefixSpan(prefix).end === border);
}
