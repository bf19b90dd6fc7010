import { join } from 'node:path';
import { nodeFiles } from '../../etcd-data/file.js';
import type { Files } from '../../runtime/files.js';

export const suffixes = { backup: '.db', revisions: '.revisions' } as const;

/** A time in UTC, without the colons that some file systems reject. */
const stampOf = (timeMs: number): string => new Date(timeMs).toISOString().replaceAll(':', '');

/** Replicas and clusters can share a directory, because the names of their files differ. */
export const ownerOf = (clusterId: string, replica: number): string =>
  `synod-${encodeURIComponent(clusterId)}-${replica}-`;

export const pathOf = (directory: string, owner: string, timeMs: number, suffix: string): string =>
  join(directory, owner + stampOf(timeMs) + suffix);

export interface NamedFile {
  /** The file system that has the path. */
  readonly files: Files;
  readonly path: string;
  readonly owner: string;
  readonly timeMs: number;
}

/** The files of each replica, oldest first. */
export async function listFiles(directory: string, suffix: string, files = nodeFiles): Promise<NamedFile[]> {
  return (await files.readdir(directory)).sort().flatMap((name) => {
    const [, owner = '', stamp = ''] = /^(synod-.*-\d+-)(\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z)/.exec(name) ?? [];
    const timeMs = Date.parse(stamp.replace(/T(\d\d)(\d\d)/, 'T$1:$2:'));
    return !Number.isNaN(timeMs) && name === owner + stampOf(timeMs) + suffix
      ? { files, path: join(directory, name), owner, timeMs }
      : [];
  });
}
