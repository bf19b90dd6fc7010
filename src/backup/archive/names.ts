import { join } from 'node:path';
import { nodeFiles } from '../../etcd-data/file.js';
import type { Files } from '../../runtime/files.js';
import type { BackupHost } from '../host.js';

export const suffixes = { backup: '.db', revisions: '.revisions' } as const;

/** The time in a name can be this far ahead of the clock, so that small corrections begin no era. */
export const stampLeadLimitMs = 1000;

/** Dates and orders a file. The time alone cannot do both, because a clock can be set back. */
export interface Stamp {
  readonly timeMs: number;
  /** Counts how often the clock was found behind the last file. Names omit an era of 0. */
  readonly era: number;
}

export const compareStamps = (one: Stamp, other: Stamp): number =>
  one.era - other.era || one.timeMs - other.timeMs;

/** The time is in UTC, without the colons that some file systems reject. */
const textOf = ({ timeMs, era }: Stamp): string =>
  new Date(timeMs).toISOString().replaceAll(':', '') + (era > 0 ? `.${era}` : '');

/** Replicas and clusters can share a directory, because the names of their files differ. */
export const ownerOf = (clusterId: string, replica: number): string =>
  `synod-${encodeURIComponent(clusterId)}-${replica}-`;

export const isOfCluster = ({ owner }: Pick<NamedFile, 'owner'>, clusterId: string): boolean =>
  owner.replace(/-\d+-$/, '-0-') === ownerOf(clusterId, 0);

export const pathOf = (directory: string, owner: string, stamp: Stamp, suffix: string): string =>
  join(directory, owner + textOf(stamp) + suffix);

export interface NamedFile extends Stamp {
  /** The file system that has the path. */
  readonly files: Files;
  readonly path: string;
  readonly owner: string;
}

/** The path of the backup that a file of revisions continues, if one was saved when it began. */
export const backupPathOf = ({ path }: Pick<NamedFile, 'path'>): string =>
  path.slice(0, -suffixes.revisions.length) + suffixes.backup;

const namePattern = /^(synod-.*-\d+-)(\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z)(?:\.(\d{1,15}))?/;

/** The files of each replica, in the order in which it began them. */
export async function listFiles(directory: string, suffix: string, files = nodeFiles): Promise<NamedFile[]> {
  const named = (await files.readdir(directory)).flatMap((name) => {
    const [, owner = '', time = '', era = '0'] = namePattern.exec(name) ?? [];
    const stamp = { timeMs: Date.parse(time.replace(/T(\d\d)(\d\d)/, 'T$1:$2:')), era: Number(era) };
    return !Number.isNaN(stamp.timeMs) && name === owner + textOf(stamp) + suffix
      ? { ...stamp, files, path: join(directory, name), owner }
      : [];
  });
  return named.sort((one, other) => {
    if (one.owner === other.owner) return compareStamps(one, other);
    return one.owner < other.owner ? -1 : 1;
  });
}

/** Lists and names the files of one replica. */
export class FileNames {
  /** The file of this stamp need not exist yet. */
  #last: Stamp = { timeMs: 0, era: 0 };

  constructor(
    readonly directory: string,
    readonly owner: string,
    private readonly host: BackupHost,
  ) {}

  async list(suffix: string): Promise<NamedFile[]> {
    const files = await listFiles(this.directory, suffix, this.host.files);
    return files.filter(({ owner }) => owner === this.owner);
  }

  /** Returns a stamp that follows all others. It reads the directory each time, because that can have been replaced. */
  async next(): Promise<Stamp> {
    for (const suffix of Object.values(suffixes)) {
      const listed = (await this.list(suffix)).at(-1);
      if (listed !== undefined && compareStamps(listed, this.#last) > 0) this.#last = listed;
    }
    const nowMs = this.host.wallClockMs();
    const { timeMs, era } = this.#last;
    const isSetBack = timeMs >= nowMs + stampLeadLimitMs;
    this.#last = isSetBack ? { timeMs: nowMs, era: era + 1 } : { timeMs: Math.max(nowMs, timeMs + 1), era };
    return this.#last;
  }
}
