// Reads what an empty seat could restore. The rules that compare the seats are in replica/membership/restoring-seat.ts.

import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Archive, type Target } from '../../backup/archive/archive.js';
import { doubtsOfLatest, writeLimitMs } from '../../backup/archive/ends.js';
import { isNamed, type ArchivedHistory } from '../../backup/archive/histories.js';
import { LatestStates, settingsVersionOf } from '../../backup/archive/latest.js';
import { isOfCluster, listFiles, suffixes } from '../../backup/archive/names.js';
import { savedOpening } from '../../backup/restore/saved-file.js';
import { codeOf } from '../../nodejs/disk.js';
import type { Candidate, NewestBackup, RestoreOffer } from '../../replica/membership/restoring-seat.js';
import { errorMessage } from '../../runtime/errors.js';
import { orNone } from './directory.js';

export interface RestoreRequest {
  /** The flags `--restore-from`, `--restore-at` as it was written, `--restore-history` and `--backup-dir`. */
  readonly path: string;
  readonly moment: string;
  readonly history: string;
  readonly backupDirectory: string | undefined;
  /** The meaning of `moment`; undefined for a file. */
  readonly target: Target | 'latest' | undefined;
}

type Findings = Pick<RestoreOffer, 'candidates' | 'newestBackup'>;
type Reach = Omit<Candidate, 'names' | 'directory' | 'isSource'>;

const listingLimitMs = 5000;

/** Reads in the background, because a seat must still answer its peers, and join a cluster that appears. */
export class OfferReader {
  #offer: RestoreOffer;
  #isBusy = false;
  /** Describes the files from which the offer was read. */
  #listing: string | undefined;

  constructor(private readonly request: RestoreRequest) {
    this.#offer = this.#offerWith({ isReading: true });
  }

  get offer(): RestoreOffer {
    return this.#offer;
  }

  /** Reads the directories again if they have changed, as by a download or a mount. */
  refresh(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    void this.#read()
      .catch((error: unknown) => (this.#offer = this.#offerWith({ problem: errorMessage(error) })))
      .finally(() => (this.#isBusy = false));
  }

  async #read(): Promise<void> {
    const directories = directoriesOf(this.request);
    const previous = this.#listing;
    this.#listing = undefined;
    const listed = Promise.all([missingPathOf(this.request), ...directories.map(listingOf)]);
    const hangs = await Promise.race([listed.then(() => false), sleep(listingLimitMs, true, { ref: false })]);
    if (hangs) this.#offer = this.#offerWith({ problem: `${directories.join(' or ')} does not respond` });
    const [missingPath, ...listings] = await listed;
    this.#listing = JSON.stringify([missingPath, listings]);
    if (this.#listing === previous && !hangs) return;
    this.#offer = this.#offerWith({ isReading: true });
    this.#offer = this.#offerWith({ ...(await findingsOf(this.request)), missingPath });
  }

  #offerWith(fields: Partial<RestoreOffer>): RestoreOffer {
    const { moment, history } = this.request;
    return {
      moment,
      history,
      isReading: false,
      problem: '',
      missingPath: '',
      candidates: [],
      newestBackup: undefined,
      ...fields,
    };
  }
}

function directoriesOf({ path, target, backupDirectory }: RestoreRequest): string[] {
  const given = [target && path, backupDirectory].filter((directory) => directory !== undefined);
  return [...new Set(given.map((directory) => resolve(directory)))];
}

const missingPathOf = ({ path }: RestoreRequest): Promise<string> =>
  stat(path).then(
    () => '',
    (error: unknown) => (codeOf(error) === 'ENOENT' ? path : ''),
  );

/** Changes whenever a file, or its permissions, change. */
async function listingOf(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT') return [];
    if (codeOf(error) !== 'ENOTDIR') throw error;
    throw new Error(`${directory} is no directory, and a file takes no --restore-at`);
  });
  const listing: string[] = [];
  for (const name of names) {
    const status = await stat(join(directory, name)).catch(() => undefined);
    listing.push(`${name} ${status?.size} ${status?.ctimeMs}`);
  }
  return listing;
}

async function findingsOf(request: RestoreRequest): Promise<Findings> {
  const { path, target } = request;
  const candidates: Candidate[] = [];
  for (const directory of directoriesOf(request)) {
    const isSource = directory === resolve(path);
    if (target === undefined || (!isSource && target !== 'latest')) continue;
    if ((await orNone(directory, readdir(directory))).length === 0) continue;
    const found = await candidatesIn(await Archive.open(directory), request.history, target);
    candidates.push(...found.map((candidate) => ({ ...candidate, directory, isSource })));
  }
  return { candidates, newestBackup: await newestBackupOf(request) };
}

/** @throws Error if the archive has files, but none of them can be read */
async function candidatesIn(
  archive: Archive,
  name: string,
  target: Target | 'latest',
): Promise<(Reach & Pick<Candidate, 'names'>)[]> {
  const states = await LatestStates.in(archive);
  const [problem] = archive.problems;
  if (states.histories.length === 0 && problem !== undefined) throw new Error(problem);
  const candidates = [];
  for (const history of states.histories.filter((each) => isNamed(each, name))) {
    const reach =
      target === 'latest'
        ? await latestReach(archive, states, history)
        : await reachAt(archive.of(history), target);
    candidates.push({ ...reach, names: [...new Set([history.id, ...history.names])] });
  }
  return candidates;
}

async function latestReach(archive: Archive, states: LatestStates, history: ArchivedHistory): Promise<Reach> {
  const latest = await states.find(history);
  const [doubt = ''] =
    latest === undefined
      ? [archive.problems[0] ?? 'it has no backup']
      : await doubtsOfLatest(archive, history, latest);
  return {
    hasMoment: latest !== undefined,
    revision: latest?.file.revision ?? 0,
    settingsVersion: latest === undefined ? 0 : settingsVersionOf(latest.file),
    doubt,
    untilMs: doubt === '' ? (latest?.timeMs ?? 0) : (await lastWriteMs(archive, history)) + writeLimitMs,
  };
}

async function lastWriteMs({ segments, backups }: Archive, { clusterId }: ArchivedHistory): Promise<number> {
  let lastMs = 0;
  for (const file of [...segments, ...backups])
    if (isOfCluster(file, clusterId)) lastMs = Math.max(lastMs, (await stat(file.path)).mtimeMs);
  return lastMs;
}

async function reachAt(archive: Archive, target: Target): Promise<Reach> {
  const moment = await archive.find(target);
  return {
    hasMoment: moment !== undefined,
    revision: moment?.revision ?? archive.highestRevision,
    settingsVersion: 0,
    doubt: moment?.uncertainty.users === undefined ? '' : 'its users are uncertain',
    untilMs: 0,
  };
}

/** @throws UnusableDirectory */
export async function newestBackupOf(request: RestoreRequest): Promise<NewestBackup | undefined> {
  const listings = directoriesOf(request).map((directory) =>
    orNone(directory, listFiles(directory, suffixes.backup)),
  );
  const backups = (await Promise.all(listings)).flat();
  const newest = backups.sort((one, other) => one.timeMs - other.timeMs).at(-1);
  if (newest === undefined) return undefined;
  // A restore from an archive records its parent.
  const opening = await savedOpening(newest.path).catch(() => undefined);
  const wasFoundedEmpty = opening !== undefined && !opening.administration.parentHistoryId;
  return { owner: newest.owner, timeMs: newest.timeMs, wasFoundedEmpty };
}
