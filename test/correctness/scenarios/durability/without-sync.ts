import type { Disk } from '../../../../src/storage/disk.js';
import { isLogTemporary, segmentNumber } from '../../../../src/storage/wal/segment-names.js';

/** Syncs of a replica, by purpose. */
export const syncKinds = ['frame', 'preallocation', 'recovery', 'snapshot', 'identity', 'directory'] as const;

export type SyncKind = (typeof syncKinds)[number];

/** Whether syncs of a file have this purpose. */
const hasPurpose: Readonly<Record<SyncKind, (name: string, created: boolean) => boolean>> = {
  /** Frames and segment headers. */
  frame: (name) => segmentNumber(name) !== undefined,
  /** Zeros of preallocated segments and the reserve. */
  preallocation: (name, created) => isLogTemporary(name) && created,
  /** Segments that recovery creates from existing zeros. */
  recovery: (name, created) => isLogTemporary(name) && !created,
  snapshot: (name) => name.startsWith('snapshot-'),
  identity: (name) => name.startsWith('identity'),
  directory: () => false,
};

/** Omits the syncs of one kind. */
export function withoutSync(disk: Disk, kind: SyncKind): Disk {
  return {
    open: async (name, options) => {
      const file = await disk.open(name, options);
      const isOmitted = hasPurpose[kind](name, options?.create === true);
      return isOmitted ? { ...file, datasync: () => Promise.resolve() } : file;
    },
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    list: () => disk.list(),
    syncDirectory: () => (kind === 'directory' ? Promise.resolve() : disk.syncDirectory()),
  };
}
