// A first start creates an empty store. If the directory has data in a place where a replica does not look, the operator has most
// likely meant that data, and clients would take the empty store for it. Such a start is refused before it changes anything.
// A directory that has an identity is never examined, so one that has opened once keeps opening.

import { existsSync, type Dirent } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { findState, hasEtcdMember, isReplicaFile, memberFolder, type Layout } from '../bootstrap/layout.js';
import { isBoltFile, type ReadableFile } from '../etcd-data/bolt-reader.js';
import { withFile } from '../etcd-data/file.js';
import { DirectoryMismatch, identityFile } from '../replica/directory/identity.js';
import { hasSnapshotMagic, headerBytes } from '../storage/snapshots/format.js';

/** Reaches `member/` of a data directory one level down, such as Debian's `/var/lib/etcd/default`. */
const depthLimit = 2;
/** The search ends after so many files and folders, because the directory can be any. */
const entryLimit = 1000;

interface FoundData {
  readonly kind: 'replica' | 'etcd' | 'snapshot';
  readonly path: string;
}

const etcdRemedy =
  'To import it, run `etcdctl snapshot save` at that etcd, and restore the file into a new directory with `synod snapshot restore` or ' +
  '`synod etcdutl snapshot restore`; or start with another --data-dir, and run `synod migrate`';

const descriptions: Record<FoundData['kind'], (path: string) => string> = {
  replica: (path) => `the files of a replica in ${path}. To serve them, give that directory as --data-dir`,
  etcd: (path) => `the data of etcd in ${path}. ${etcdRemedy}`,
  snapshot: (path) => `the snapshot ${path}. To serve its keys, run \`synod snapshot restore\` first`,
};

/** What this process cannot read, such as `lost+found`, is not its data. */
const entriesOf = (path: string): Promise<Dirent[]> => readdir(path, { withFileTypes: true }).catch(() => []);

const isSnapshot = async (file: ReadableFile): Promise<boolean> =>
  (await isBoltFile(file)) || hasSnapshotMagic(await file.read(0, headerBytes));

function storeIn(path: string, entries: readonly Dirent[]): FoundData | undefined {
  const own = entries.map(({ name }) => name).filter(isReplicaFile);
  if (own.includes(identityFile) && own.length > 1) return { kind: 'replica', path };
  return existsSync(join(path, 'snap', 'db')) ? { kind: 'etcd', path } : undefined;
}

/** Searches level by level. Hidden folders are left out, because file systems keep their snapshots there. */
async function findData(dataDirectory: string, layout: Layout): Promise<FoundData | undefined> {
  const folders = [{ path: dataDirectory, depth: 0 }];
  let examined = 0;
  for (const { path, depth } of folders) {
    const entries = await entriesOf(path);
    const store = storeIn(path, entries);
    // etcd's runbooks rename member/ in place to begin anew.
    const isSetAside = layout === 'etcd' && depth === 1 && basename(path).startsWith(memberFolder);
    if (store !== undefined && isSetAside) continue;
    if (store !== undefined) return store;
    if (depth === depthLimit) continue;
    for (const entry of entries.filter(({ name }) => !name.startsWith('.'))) {
      examined += 1;
      if (examined > entryLimit) break;
      const below = join(path, entry.name);
      if (!entry.isFile()) folders.push({ path: below, depth: depth + 1 });
      else if (await withFile(below, isSnapshot).catch(() => false)) return { kind: 'snapshot', path: below };
    }
  }
  return undefined;
}

export interface Start {
  readonly layout: Layout;
  readonly role: 'founder' | 'joiner';
  /** Whether the start has --keep-cluster. */
  readonly keepsCluster: boolean;
}

/**
 * Refuses to initialize a directory that has other data. A replica that joins gets the data of its cluster, so only the directory of
 * etcd is refused to it.
 * @throws DirectoryMismatch, UnusableDirectory
 */
export async function checkFirstStart(
  dataDirectory: string,
  { layout, role, keepsCluster }: Start,
): Promise<void> {
  const files = await entriesOf(await findState(dataDirectory, layout));
  if (files.some(({ name }) => isReplicaFile(name))) return;
  if (await hasEtcdMember(dataDirectory))
    throw new DirectoryMismatch(
      `${dataDirectory} holds the data of etcd, which Synod does not serve. ${etcdRemedy}`,
    );
  if (role === 'joiner') return;
  // A flag that was left in the configuration would keep former peers from stopping this member after a loss of its directory (R27).
  if (keepsCluster)
    throw new DirectoryMismatch(
      `${dataDirectory} has no cluster to keep; check --data-dir, or start without --keep-cluster`,
    );
  const found = await findData(dataDirectory, layout);
  if (found === undefined) return;
  throw new DirectoryMismatch(
    `a start on ${dataDirectory} would begin an empty store, and ignore ${descriptions[found.kind](found.path)}. ` +
      'For an empty store, choose a new directory',
  );
}
