/**
 * Finds the users under which a revision was written. The versions of the users only rise, and the archive has bounds for them. Of the
 * bounds that apply to the revision, the highest lower one and the lowest upper one are either equal, or the two ends of a gap.
 */

import type { Frame, UsersBound } from '../../../gen/synod/archive/v1/archive.js';
import { needsCredentials, withProtectionOf, type Auth } from '../../state/auth/auth.js';
import { decodeAdministration } from '../../state/codec/administration-wire.js';
import { recordsThrough, wasOnTime, type ReplayRange } from './frames.js';

export type GapEnd = 'earlier' | 'later';

export interface UsersGap {
  /** Whether authentication was enabled at each end. The later one is undefined if the archive ends within the gap. */
  readonly wasEnabled: { readonly earlier: boolean; readonly later: boolean | undefined };
  readonly taken: GapEnd;
  /** A restore must be refused, because authentication may have been enabled within the gap, and no end was chosen. */
  readonly needsChoice: boolean;
}

export interface ArchivedUsers {
  readonly auth: Auth;
  readonly gap: UsersGap | undefined;
  /** Authentication was disabled at the write, and enabled before the next one. */
  readonly isEnabledNext: boolean;
}

/** Enabling is the only change that does not raise the revision of the users. */
export const usersVersionOf = ({ revision, isEnabled }: Auth): number => 2 * revision + Number(isEnabled);

const authIn = (administration: Uint8Array | undefined): Auth | undefined =>
  administration && decodeAdministration(administration).auth;

/** The users when the last frame was written, which must be current. */
export async function usersAtTime({ backup, segments, last }: ReplayRange): Promise<ArchivedUsers> {
  let { auth } = backup;
  for await (const { frame } of recordsThrough(segments, last)) {
    // The file begins a little before its backup.
    const archived = authIn(frame.administration);
    if (archived && usersVersionOf(archived) >= usersVersionOf(auth)) auth = archived;
  }
  return { auth, gap: undefined, isEnabledNext: false };
}

/** Adds the mark of an access file if the archive has it later. The file may have protected the cluster before it could record that. */
export async function withLaterProtection(auth: Auth, range: ReplayRange): Promise<Auth> {
  const last = range.segments.findLast(({ frames }) => frames.length > 0)?.frames.at(-1);
  if (needsCredentials(auth) || last === undefined) return auth;
  return withProtectionOf((await usersAtTime({ ...range, last })).auth, auth);
}

interface End {
  readonly version: number;
  /** Those of the backup, if the version is recorded only in a file before it. */
  readonly auth: Auth;
}

const endOf = (auth: Auth): End => ({ auth, version: usersVersionOf(auth) });

/** Narrows the bounds of one revision, frame by frame. */
class Bounds {
  earlier: End | undefined;
  later: End | undefined;
  isEnabledNext = false;
  /** Whether the upper bound is from an earlier release, which compared the users only once for each frame. */
  isCoarse = false;
  #latest: Auth;
  /** A bound without users names a version that this frame or the one before it has. */
  #recent = new Map<number, Auth>();

  constructor(private readonly range: ReplayRange) {
    this.#latest = range.backup.auth;
    // A backup of several groups has users that are a little later than its keys.
    if (range.backup.layout !== undefined) return;
    this.earlier = endOf(range.backup.auth);
    if (range.backup.revision === range.revision) this.later = this.earlier;
  }

  add(frame: Frame): void {
    const { administration, usersBounds, isCurrent, through } = frame;
    this.#latest = authIn(administration) ?? this.#latest;
    if (usersBounds.length === 0 && isCurrent) {
      this.isCoarse ||= this.later === undefined && through >= this.range.revision;
      this.#narrow(endOf(this.#latest), { atLeastAfter: through, atMostThrough: through });
    }
    const named = new Map<number, Auth>();
    for (const bound of usersBounds) {
      const { version } = bound;
      const recorded = authIn(bound.administration) ?? named.get(version) ?? this.#recent.get(version);
      const auth = recorded ?? this.range.backup.auth;
      named.set(version, auth);
      this.#narrow({ version, auth }, bound);
    }
    this.#recent = named;
  }

  #narrow(end: End, bound: Pick<UsersBound, 'atLeastAfter' | 'atMostThrough'>): void {
    const { atLeastAfter = Infinity, atMostThrough = -1 } = bound;
    const { revision } = this.range;
    if (atLeastAfter < revision && end.version > (this.earlier?.version ?? -1)) this.earlier = end;
    if (atMostThrough >= revision) this.later ??= end;
    if (atLeastAfter === revision) this.isEnabledNext = end.auth.isEnabled;
  }
}

function saferEnd(earlier: Auth, later: Auth): GapEnd {
  return needsCredentials(earlier) && !needsCredentials(later) ? 'earlier' : 'later';
}

/** @param choice counts only if the revision is in a gap */
export async function usersAtRevision(range: ReplayRange, choice?: GapEnd): Promise<ArchivedUsers> {
  const bounds = new Bounds(range);
  for await (const { frame } of recordsThrough(range.segments)) {
    bounds.add(frame);
    if (bounds.later !== undefined && frame.through > range.revision) break;
  }
  const { earlier = endOf(range.backup.auth), later } = bounds;
  if (earlier.version === later?.version && usersVersionOf(later.auth) === later.version) {
    const { auth } = later;
    return { auth, gap: undefined, isEnabledNext: bounds.isEnabledNext && !auth.isEnabled };
  }
  const taken = later === undefined ? 'earlier' : (choice ?? saferEnd(earlier.auth, later.auth));
  const { auth } = { earlier, later }[taken] ?? earlier;
  const isBrief = bounds.isCoarse && wasOnTime(range);
  const needsChoice = !needsCredentials(auth) && choice !== taken && !isBrief;
  const wasEnabled = {
    earlier: needsCredentials(earlier.auth),
    later: later && needsCredentials(later.auth),
  };
  return { auth, gap: { wasEnabled, taken, needsChoice }, isEnabledNext: false };
}
