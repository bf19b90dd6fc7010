/**
 * Chooses the seat that restores a new cluster. Each seat has its own backup directory, and one that was down lacks the later writes. So
 * every empty seat reads its directory, and reports to the others what it could restore. All seats then come to the same choice.
 *
 * The choice never falls back to less. If the chosen seat cannot restore, it exits with the reason, and the others wait for it.
 */

/** The value of `--restore-at` that asks for all writes. */
export const latestMoment = 'latest';

/** What a directory has of one history. Revisions of different histories cannot be compared. */
export interface Candidate {
  /** The id of the history comes first, and its aliases follow. Two seats can know one history under different ids. */
  readonly names: string[];
  readonly directory: string;
  /** Whether the directory is that of `--restore-from`. Otherwise it is that of `--backup-dir`, which only shows what exists. */
  readonly isSource: boolean;
  /** Whether the directory covers the requested moment. */
  readonly hasMoment: boolean;
  /** The revision of that moment, or else the last one in the directory. */
  readonly revision: number;
  /** Orders the latest states of one revision, because users and quotas change without a revision. */
  readonly settingsVersion: number;
  /** Why the directory may have lost a part of that moment; empty if it has not. */
  readonly doubt: string;
  /** For the latest moment: the time until which the directory is complete or, with a doubt, until which it can have been written. */
  readonly untilMs: number;
}

/** The newest backup shows whether an earlier restore has begun a later cluster. */
export interface NewestBackup {
  /** The beginning of its name, which has the cluster id. */
  readonly owner: string;
  readonly timeMs: number;
  /** Whether its cluster is known to have begun without a restore. */
  readonly wasFoundedEmpty: boolean;
}

/** What an empty seat with `--restore-from` has found. */
export interface RestoreOffer {
  /** `--restore-at` as it was written; empty for a file. */
  readonly moment: string;
  /** `--restore-history`, or empty. */
  readonly history: string;
  readonly isReading: boolean;
  /** Why the directories cannot be read; empty if they can. A missing directory is merely empty. */
  readonly problem: string;
  /** The path of `--restore-from` if that does not exist; otherwise empty. */
  readonly missingPath: string;
  readonly candidates: Candidate[];
  readonly newestBackup: NewestBackup | undefined;
}

export type RestorerChoice =
  | { readonly kind: 'chosen'; readonly address: string }
  | { readonly kind: 'wait'; readonly reason: string };

interface Located extends Candidate {
  readonly address: string;
}

const wait = (reason: string): RestorerChoice => ({ kind: 'wait', reason });

const isSameHistory = (one: Candidate, other: Candidate): boolean =>
  one.names.some((name) => other.names.includes(name));

/** A store begins at revision 1. A history without writes, such as that of a group before it joins, competes with no other. */
const isWritten = ({ revision }: Candidate): boolean => revision > 1;

const bestFirst = (one: Candidate, other: Candidate): number =>
  Number(other.hasMoment) - Number(one.hasMoment) ||
  other.revision - one.revision ||
  other.settingsVersion - one.settingsVersion ||
  Number(one.doubt !== '') - Number(other.doubt !== '');

/**
 * @param offers by address. A seat makes none without a restore, or if it runs release 0.8.0.
 * @param seats those that are in use. Of equal offers, that of the first seat is taken.
 * @param named the seat that the flags determine: that of `--restore-on`, or the first one unless a directory is restored
 */
export function chooseRestorer(
  offers: ReadonlyMap<string, RestoreOffer>,
  seats: readonly string[],
  named: string | undefined,
): RestorerChoice {
  const obstacle = comparisonObstacle(offers, named !== undefined);
  if (obstacle !== undefined) return wait(obstacle);
  const missingPath = named && offers.get(named)?.missingPath;
  if (missingPath) return wait(`${missingPath} does not exist yet at ${named}`);
  const candidatesAt = (address: string): Located[] =>
    offers.get(address)?.candidates.map((candidate) => ({ ...candidate, address })) ?? [];
  const eligible = named === undefined ? seats : [named];
  const sources = eligible.flatMap(candidatesAt).filter(({ isSource }) => isSource);
  const ranked = sources.toSorted(bestFirst);
  const [best] = ranked;
  if (best === undefined) return named === undefined ? wait(noBackups) : { kind: 'chosen', address: named };

  const chosen = { kind: 'chosen', address: best.address } as const;
  const histories = bestOfEachHistory(ranked);
  // A named seat lists its histories itself.
  if (histories.length > 1) return named === undefined ? wait(severalHistories(histories)) : chosen;
  if (offers.get(best.address)?.moment !== latestMoment || best.doubt !== '') return chosen;
  const all = [...offers.keys()].flatMap(candidatesAt);
  const objection = laterRevision(best, all) ?? (named === undefined ? hiddenEnd(best, sources) : undefined);
  return objection === undefined ? chosen : wait(objection);
}

const noBackups =
  'no member has a backup in the directory of --restore-from, or none of the history of --restore-history; see `synod backup list`';

function comparisonObstacle(offers: ReadonlyMap<string, RestoreOffer>, isNamed: boolean): string | undefined {
  const entries = [...offers];
  const reading = entries.filter(([, { isReading }]) => isReading).map(([address]) => address);
  if (reading.length > 0) return `the backups at ${reading.toSorted().join(', ')} are still being read`;
  if (isNamed) return undefined;
  const requests = new Set(entries.map(([, { moment, history }]) => JSON.stringify([moment, history])));
  if (requests.size > 1) return '--restore-at or --restore-history differ between the members';
  const [address, offer] = entries.find(([, { problem }]) => problem !== '') ?? [];
  if (offer === undefined) return undefined;
  return `the backups at ${address} may be the latest, but cannot be read: ${offer.problem}. Repair that, or name another member with --restore-on`;
}

/** Only histories with writes and with the moment count. */
function bestOfEachHistory(ranked: readonly Located[]): Located[] {
  const rivals = ranked.filter((candidate) => candidate.hasMoment && isWritten(candidate));
  return rivals.filter((rival) => rivals.find((other) => isSameHistory(rival, other)) === rival);
}

function severalHistories(histories: readonly Located[]): string {
  const listed = histories.map(
    ({ names, revision, address }) => `${names[0]} with revision ${revision} at ${address}`,
  );
  return `several histories have that moment: ${listed.join(', ')}. Choose one with --restore-history`;
}

const acceptance = ({ revision, address }: Located): string =>
  `accept the end of the archive at ${address} with --restore-at ${revision}`;

/** Objects to a restore of the latest moment if the flags exclude a directory that has a later one. */
function laterRevision(best: Located, all: readonly Located[]): string | undefined {
  const [last] = all.filter((other) => isSameHistory(best, other)).toSorted(bestFirst);
  if (last === undefined || last.revision <= best.revision) return undefined;
  const remedy = last.isSource ? 'Remove --restore-on' : 'Name that directory in --restore-from';
  return `${last.address} has revision ${last.revision} in ${last.directory}, which this restore would lose. ${remedy}, or ${acceptance(best)}`;
}

/** Objects if damage at another seat can hide a later moment. It cannot if the best archive was still up to date afterwards. */
function hiddenEnd(best: Located, sources: readonly Located[]): string | undefined {
  const damaged = sources.find(
    (other) =>
      other.doubt !== '' &&
      other.untilMs >= best.untilMs &&
      (isSameHistory(best, other) || !isWritten(other)),
  );
  if (damaged === undefined) return undefined;
  return `${damaged.directory} at ${damaged.address} may have had later revisions: ${damaged.doubt}. Use another copy of it, or ${acceptance(best)}`;
}
