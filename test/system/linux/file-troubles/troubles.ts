/** What can happen to the trail, the archive and the backups of a running replica. */

import { readFileSync, renameSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { inTurn } from '../../../support/in-turn.js';
import { callKinds } from '../../processes/hang-files.js';
import type { Site } from './site.js';

export interface Trouble {
  readonly name: string;
  /** Whether backups become due while it lasts. Otherwise, only the archive has the latest revisions. */
  readonly hasDueBackups: boolean;
  /** Whether it destroys nothing, so that every command must succeed after its end. */
  readonly isHarmless: boolean;
  /** Without the cluster, no reader can distinguish an archive that has lost its end from that of a replica which has stopped there. */
  readonly shortensArchive?: boolean;
  begin(site: Site): void | Promise<void>;
  end?(site: Site): void | Promise<void>;
}

const hangs = [callKinds, ...inTurn(callKinds).map((kind) => [kind])].map((kinds): Trouble => ({
  name: `these calls hang: ${kinds.join(', ')}`,
  hasDueBackups: true,
  isHarmless: true,
  begin: async (site) => {
    await site.shim.hang(site.pathOf('mount'), kinds);
    await site.replica.printed('stderr', /a call is blocked/);
  },
  end: (site) => site.shim.heal(),
}));

const fullDisk: Trouble = {
  name: 'the disk is full',
  hasDueBackups: true,
  isHarmless: true,
  begin: (site) => site.mount.fill(0),
  end: (site) => site.mount.free(),
};

/** In the trail, the bit changes a key, so that the line stays valid. */
function flipBit(path: string): void {
  const content = readFileSync(path);
  const key = content.indexOf('listed/1');
  const offset = key < 0 ? content.length >> 1 : key;
  content.writeUInt8(content.readUInt8(offset) ^ 1, offset);
  writeFileSync(path, content.subarray(0, offset + 1), { flag: 'r+' });
}

const harms: Record<string, (path: string, site: Site) => void> = {
  'is cut': (path) => truncateSync(path, statSync(path).size >> 1),
  'is emptied': (path) => truncateSync(path),
  'is moved': (path, site) => renameSync(path, site.pathOf(`mount/moved-${basename(path)}`)),
  'has a flipped bit': flipBit,
};

const newestFiles = {
  'the open file of the trail': ['trail', '.jsonl'],
  'the open file of the archive': ['backups', '.revisions'],
  'the newest backup': ['backups', '.db'],
} as const;

const damages = Object.entries(newestFiles).flatMap(([file, [directory, suffix]]) =>
  Object.entries(harms).map(([harm, apply]): Trouble => ({
    name: `${file} ${harm}`,
    hasDueBackups: false,
    isHarmless: false,
    shortensArchive: suffix === '.revisions' && apply !== flipBit,
    begin: (site) => apply(site.newestFile(directory, suffix), site),
  })),
);

const yearSeconds = 365 * 24 * 3600;

const jumps = Object.entries({ ahead: yearSeconds, back: -yearSeconds }).map(([way, seconds]): Trouble => ({
  name: `the clock jumps a year ${way}`,
  hasDueBackups: false,
  isHarmless: false,
  begin: async (site) => {
    await site.shim.shiftClock(seconds);
    // The replica notices the jump, and saves a backup with the wrong date.
    await site.replica.printed('stderr', /backup-saved[^]*backup-saved/);
  },
  end: (site) => site.shim.heal(),
}));

/** The kinds of hangs, the harms to a file and the directions of a jump take turns. */
export const troubles: readonly Trouble[] = [
  ...hangs,
  fullDisk,
  ...inTurn(damages, Object.keys(harms).length),
  ...inTurn(jumps),
];
