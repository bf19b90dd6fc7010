/** The commands that read the trail, the archive or backups. Each may fail, but its result must be right if it exits with 0. */

import { expect } from 'chai';
import { range, type EtcdClient } from '../../../api/etcd/etcd-client.js';
import { contentOf, restore } from '../../../backup/archive/archived-cluster.js';
import { runCommandLine, type CommandResult } from '../../../cli/fake-terminal.js';
import { hangLimitText } from '../../../support/run-client.js';
import type { HistoryJson } from '../../../trail/recorded.js';
import type { Moment, Site } from './site.js';

/** Both moments were archived before the trouble. */
export interface Past {
  /** Only the files have it. */
  readonly compacted: Moment;
  readonly kept: Moment;
  /** Whether the files must still have all that was written. */
  readonly isIntact: boolean;
  /** A restore of the latest moment has at least this revision. */
  readonly leastRevision: number;
}

type Listing = Pick<HistoryJson, 'changes'> & { readonly gaps: NonNullable<HistoryJson['trailGaps']> };

type Reader = (site: Site, past: Past) => Promise<CommandResult>;

/** A command that must succeed gets time for a busy machine. Any other may wait in vain until its timeout. */
const run = ({ address }: Site, { isIntact }: Past, ...words: string[]): Promise<CommandResult> =>
  runCommandLine([...words, '--endpoints', address, '--timeout', isIntact ? hangLimitText : '3s']);

async function valuesOf(client: EtcdClient, prefix: string): Promise<string[]> {
  const { kvs } = await client.range(range(`${prefix}/`, `${prefix}0`));
  return kvs.map(({ value }) => value.toString());
}

async function history(site: Site, past: Past, ...flags: string[]): Promise<CommandResult> {
  const result = await run(
    site,
    past,
    'history',
    'listed/',
    '--prefix',
    '--json',
    '--limit',
    '1000',
    ...flags,
  );
  if (result.exitCode !== 0) return result;
  const { changes, gaps } = JSON.parse(result.stdout) as Listing;
  // A list may lack its oldest changes, as after pruning, if it says so. A later hole must make the command fail.
  const lostThrough = gaps.find(({ fromRevision }) => fromRevision <= 2)?.toRevision ?? 0;
  const expected = site.listed.filter(({ revision }) => revision > lostThrough).reverse();
  expect(changes.map(({ revision, key }) => ({ revision, key }))).to.deep.equal(expected);
  if (past.isIntact) expect(gaps).to.deep.equal([]);
  return result;
}

async function undo(
  site: Site,
  past: Past,
  { time, value }: Moment,
  ...flags: string[]
): Promise<CommandResult> {
  await site.writeAll('mistake');
  const result = await run(site, past, 'undo', 'undone/', '--to', time, '--yes', ...flags);
  const expected = result.exitCode === 0 ? value : 'mistake';
  expect(await valuesOf(site.client, 'undone'), result.stderr).to.deep.equal([expected, expected]);
  return result;
}

/** Checks that a restore has exactly the keys of one revision within these bounds. */
async function restoreWithin(
  site: Site,
  least: number,
  most: number,
  ...words: string[]
): Promise<CommandResult> {
  const restored = await restore(site.directory.path, ...words);
  if (restored.exitCode !== 0) return restored;
  const revision = Number(restored.field('completeThrough'));
  expect(revision, restored.stdout + restored.stderr).to.be.within(least, most);
  expect(await restored.use((client) => contentOf(client))).to.deep.equal(await site.contentAt(revision));
  return restored;
}

export const restoreLatest = (site: Site, leastRevision: number): Promise<CommandResult> =>
  restoreWithin(site, leastRevision, Infinity, site.archive, '--at', 'latest');

/** The end of each listed span must be restorable. */
async function list(site: Site): Promise<CommandResult> {
  const result = await runCommandLine(['backup', 'list', site.archive, '--json']);
  if (result.exitCode !== 0) return result;
  const { spans } = JSON.parse(result.stdout) as { spans: { toRevision: number }[] };
  for (const { toRevision } of spans) {
    const restored = await restoreWithin(
      site,
      toRevision,
      toRevision,
      site.archive,
      '--at-revision',
      String(toRevision),
    );
    expect(restored.exitCode, result.stdout + restored.stderr).to.equal(0);
  }
  return result;
}

/** A restore must then have the writes that preceded the command. */
async function verify(site: Site, past: Past): Promise<CommandResult> {
  const { revision } = await site.writeAll('verified');
  const result = await run(site, past, 'backup', 'verify', site.archive);
  if (result.exitCode !== 0) return result;
  const restored = await restoreLatest(site, revision);
  expect(restored.exitCode, result.stdout + restored.stderr).to.equal(0);
  return result;
}

export const readers: Record<string, Reader> = {
  'restore of the latest moment': (site, { leastRevision }) => restoreLatest(site, leastRevision),
  'restore of a time': (site, { kept }) =>
    restoreWithin(site, kept.revision, kept.revision, site.archive, '--at', kept.time),
  'backup list': list,
  'backup verify': verify,
  'history from the trail': (site, past) => history(site, past),
  'history from the archive': (site, past) => history(site, past, '--archive', site.archive),
  'undo by the trail': (site, past) => undo(site, past, past.kept),
  'undo by the archive': (site, past) => undo(site, past, past.compacted, '--archive', site.archive),
};
