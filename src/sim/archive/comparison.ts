// Compares a restored state with the model. Each function describes the first difference, or returns undefined.

import type { Uncertainty } from '../../backup/archive/replay.js';
import { unknownLeaseTtlSeconds } from '../../state/limits.js';
import type { Auth } from '../../state/auth/auth.js';
import type { Version } from '../../state/mvcc/version.js';
import { keyText, usersText, type HistoryModel, type Interval } from './model.js';

export interface Restored {
  readonly keys: readonly Version[];
  readonly ttls: ReadonlyMap<string, number>;
  readonly auth: Auth;
}

export interface Expectation {
  readonly model: HistoryModel;
  readonly hasShards: boolean;
  /** Users and leases must be of a time within this. */
  readonly interval: Interval;
  readonly absences: readonly Interval[];
  readonly uncertainty: Uncertainty;
}

/** An archiver takes this long to notice that it is behind, or to catch up. */
export const lagLimitMs = 4000;

const withLag = ({ fromMs, toMs }: Interval): Interval => ({
  fromMs: fromMs - lagLimitMs,
  toMs: toMs + lagLimitMs,
});
const overlap = (one: Interval, other: Interval): boolean =>
  one.fromMs <= other.toMs && other.fromMs <= one.toMs;

const wasAbsent = ({ interval, absences }: Expectation): boolean =>
  absences.some((absence) => overlap(withLag(absence), interval));

/** The longest time around the moment in which an archiver can have been without news. */
function blindInterval({ interval, absences }: Expectation): Interval {
  let blind = withLag(interval);
  for (const absence of [...absences, ...absences.toReversed()].map(withLag))
    if (overlap(absence, blind))
      blind = { fromMs: Math.min(blind.fromMs, absence.fromMs), toMs: Math.max(blind.toMs, absence.toMs) };
  return blind;
}

export function keysDifference(
  { keys }: Restored,
  model: HistoryModel,
  revision: number,
): string | undefined {
  const expected = model.keysAt(revision);
  const found = keys.map(keyText);
  const missing = expected.find((text) => !found.includes(text));
  if (missing !== undefined) return `it lacks ${missing}`;
  const extra = found.find((text) => !expected.includes(text));
  return extra && `it has ${extra}`;
}

export function usersDifference({ auth }: Restored, expectation: Expectation): string | undefined {
  const { model, interval, hasShards } = expectation;
  const gap = expectation.uncertainty.users;
  const possible = model.settingsDuring(gap ? blindInterval(expectation) : interval).map((each) => each.auth);
  const texts = [...new Set([...new Set(possible)].map(usersText))];
  if (!texts.includes(usersText(auth))) return `its users are ${usersText(auth)}, not ${texts.join(' or ')}`;
  if (gap === undefined) return undefined;
  const wasEnabled = model.settingsDuring(interval).every((setting) => setting.auth.isEnabled);
  if (wasEnabled && !auth.isEnabled && !gap.needsChoice) return 'it turns authentication off';
  if (!hasShards && !wasAbsent(expectation))
    return 'it doubts the users, although the archiver was up to date';
  const hasChanged = texts.length > 1 || possible[0]?.revision !== possible.at(-1)?.revision;
  return hasChanged || gap.wasEnabled.later === undefined
    ? undefined
    : 'it doubts users that have not changed';
}

/** A lease with keys needs its TTL, or the long one with a warning. */
export function keyLeasesDifference({ keys, ttls }: Restored, expectation: Expectation): string | undefined {
  const { model, uncertainty } = expectation;
  for (const { key, lease } of keys) {
    if (lease === undefined) continue;
    const expected = uncertainty.leases.includes(lease) ? unknownLeaseTtlSeconds : model.ttls.get(lease);
    if (ttls.get(lease) !== expected)
      return `lease ${lease} of ${key} has the TTL ${ttls.get(lease) ?? 'none'}, not ${expected ?? 'none'}`;
  }
  const isDoubted = uncertainty.leases.length > 0 || uncertainty.hasLeaseGap;
  return isDoubted && !wasAbsent(expectation)
    ? 'it doubts the leases, although the archiver was up to date'
    : undefined;
}

export function otherLeasesDifference(
  { keys, ttls }: Restored,
  expectation: Expectation,
): string | undefined {
  const { model, interval, hasShards, uncertainty } = expectation;
  const certain = hasShards ? withLag(interval) : interval;
  const possible = model.settingsDuring(uncertainty.hasLeaseGap ? blindInterval(expectation) : certain);
  // A time selects the last frame before it, which can precede a rollback that has lost no key. No file records when that happened.
  if (!uncertainty.hasLeaseGap && wasAbsent(expectation))
    possible.push(...model.abandonedSettingsDuring(certain));
  const wrong = [...model.ttls.keys(), ...ttls.keys()]
    .filter((id) => !keys.some(({ lease }) => lease === id))
    .find((id) => possible.every((setting) => setting.ttls.get(id) !== ttls.get(id)));
  if (wrong === undefined) return undefined;
  return ttls.has(wrong)
    ? `it has lease ${wrong} with the TTL ${ttls.get(wrong) ?? 0}`
    : `it lacks lease ${wrong}`;
}
