/**
 * A cluster that a release wrote, and that was killed under load. Its three members have different roles:
 *
 * - `ahead` took the writes, and has the longest log.
 * - `voter` has an acknowledged write only as a vote.
 * - `behind` was killed first, and lacks that write.
 *
 * Without `ahead`, one open vote is therefore all that remains of an acknowledged write.
 */
import { expect } from 'chai';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdClient, put } from '../../api/etcd/etcd-client.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { MixedCluster, shortLog } from './cluster.js';
import { limits, type Contents } from './contents.js';
import { fixturesDirectory, pack, unpack } from './fixture.js';
import { lastApplied, runOn, writeUntil } from './life.js';
import { folderOf, lastRelease, releases, type Release } from './releases.js';
import type { Software } from './software.js';
import { stoppedLog } from './stopped-log.js';

export const roles = ['ahead', 'voter', 'behind'] as const;
export type Role = (typeof roles)[number];
type Ids = Readonly<Record<Role, number>>;

/** Stored as JSON beside the data directories. */
export interface KilledRecord {
  readonly ids: Ids;
  /** Every acknowledged write. */
  readonly contents: Contents;
  /** The keys that were sent but not acknowledged. Each is its own value. */
  readonly inDoubt: readonly string[];
  /** The acknowledged keys that `voter` has only as votes. */
  readonly onlyVotes: readonly string[];
}

/** The releases that have run a cluster, in their order. */
export interface Lineage {
  readonly name: string;
  readonly releases: readonly Release[];
}

/** The last one has no snapshot, so its log has entries of every release. */
export const lineages: readonly Lineage[] = [
  ...releases.map((release) => ({ name: folderOf(release), releases: [release] })),
  { name: `releases-through-${lastRelease.name}`, releases },
];

const recordFile = 'record.json';
const writerCount = 6;
const attemptLimit = 20;

const fixtureOf = ({ name }: Lineage, engine: string): string =>
  join(fixturesDirectory, name, `${engine}-killed`);

/** Writers that put new keys through one member until they are stopped. If there is a lease, every second one uses it. */
class Load {
  /** The keys that were sent and not acknowledged. */
  readonly inDoubt = new Set<string>();
  #sent = 0;

  constructor(private readonly contents: Contents) {}

  /** Runs `kill` once the load is under way. Every write that fails before that is an error. */
  async during(software: Software, endpoint: string, kill: () => Promise<void>): Promise<void> {
    const { values, lease } = this.contents;
    const clerk = await software.clerk([endpoint]);
    const client = new EtcdClient(endpoint);
    const write = async (isLeased: boolean) => {
      this.#sent += 1;
      // The last character keeps one key from being part of another in an entry of the log.
      const key = `${isLeased ? 'leased' : 'plain'} under load/${this.#sent};`;
      this.inDoubt.add(key);
      if (isLeased && lease !== undefined) {
        await client.put(put(key, key, { lease: BigInt(lease.id) }));
        lease.keys.push(key);
      } else await clerk.put(key, key, limits);
      this.inDoubt.delete(key);
      values[key] = key;
    };
    const usesLease = (writer: number) => lease !== undefined && writer % 2 === 1;
    const writers = Array.from({ length: writerCount }, (_, writer) => writer);
    for (let round = 0; round < 5; round += 1)
      await Promise.all(writers.map((writer) => write(usesLease(writer))));
    const writing = Promise.allSettled(
      writers.map(async (writer) => {
        for (let count = 0; count < 1000; count += 1) await write(usesLease(writer));
      }),
    );
    await sleep(50);
    await kill();
    await clerk.close();
    client.close();
    await writing;
  }
}

/** Lets the leader take the writes, so that its log can grow without the others. Any member of `paxos` proposes. */
async function leaderFirst(cluster: MixedCluster, ids: readonly number[]): Promise<number[]> {
  const [status] = await cluster.untilStatus('the replicas respond', () => true);
  const leader = status?.leader?.id;
  return ids.toSorted((one, other) => Number(other === leader) - Number(one === leader));
}

/** While `ahead` is paused, `voter` votes for what it was sent. `ahead` then acknowledges that, and proposes more. */
async function killInTurn(cluster: MixedCluster, { ahead, voter }: Ids): Promise<void> {
  cluster.processOf(ahead).kill('SIGSTOP');
  await sleep(100);
  await cluster.stop('SIGKILL', [voter]);
  cluster.processOf(ahead).kill('SIGCONT');
  await sleep(200);
  await cluster.stop('SIGKILL', [ahead]);
}

/** The acknowledged keys that `voter` has only as votes; none if the logs do not end in the order of the roles. */
async function onlyVotesOf(cluster: MixedCluster, ids: Ids, { values }: Contents): Promise<string[]> {
  const ahead = await stoppedLog(cluster.dataOf(ids.ahead));
  const voter = await stoppedLog(cluster.dataOf(ids.voter));
  const behind = await stoppedLog(cluster.dataOf(ids.behind));
  if (behind.end >= voter.end || voter.end >= ahead.end) return [];
  const votes = Buffer.concat(voter.openVotes);
  return Object.keys(values).filter((key) => key.endsWith(';') && votes.includes(key));
}

/** Kills the two remaining members under load, and starts them again until their logs fit the roles. */
async function killUnderLoad(cluster: MixedCluster, software: Software, contents: Contents, behind: number) {
  const remaining = cluster.ids.filter((id) => id !== behind);
  const load = new Load(contents);
  for (let attempt = 0; attempt < attemptLimit; attempt += 1) {
    const [ahead = 0, voter = 0] = await leaderFirst(cluster, remaining);
    const ids = { ahead, voter, behind };
    await load.during(software, cluster.endpointOf(ahead), () => killInTurn(cluster, ids));
    const onlyVotes = await onlyVotesOf(cluster, ids, contents);
    if (onlyVotes.length > 0) return { ids, contents, inDoubt: [...load.inDoubt], onlyVotes };
    await cluster.start(software, remaining);
  }
  throw new Error(`none of ${attemptLimit} kills has left an acknowledged write as an open vote`);
}

export async function writeKilledFixture(lineage: Lineage, engine: string): Promise<KilledRecord> {
  const directory = await temporaryDirectory();
  const isTruncated = lineage.releases.length === 1;
  const cluster = await MixedCluster.at(directory.path, engine, isTruncated ? shortLog : []);
  try {
    const contents: Contents = { values: {} };
    const programs: Software[] = [];
    for (const release of lineage.releases) programs.push(await runOn(cluster, release, contents));
    const software = programs.at(-1);
    const behind = (await leaderFirst(cluster, cluster.ids)).at(-1);
    if (software === undefined || behind === undefined) throw new RangeError('no cluster has run');
    await cluster.stop('SIGKILL', [behind]);
    const slot = (await lastApplied(cluster)) + 64;
    if (isTruncated) await writeUntil(cluster, software, contents, ({ floor }) => floor > slot);
    const record = await killUnderLoad(cluster, software, contents, behind);

    // Either `behind` needs a snapshot of the release, or a start replays the entries of every release.
    const voter = cluster.dataOf(record.ids.voter);
    const { end } = await stoppedLog(cluster.dataOf(behind));
    if (isTruncated) expect((await stoppedLog(voter)).floor).to.be.above(end);
    else expect((await readdir(voter)).join()).not.to.match(/snapshot|state/);

    await writeFile(join(directory.path, recordFile), JSON.stringify(record));
    await rm(fixtureOf(lineage, engine), { recursive: true, force: true });
    await pack(directory.path, fixtureOf(lineage, engine));
    return record;
  } finally {
    await cluster.stop('SIGKILL');
    await directory.remove();
  }
}

/** Unpacks a fixture into `path`. The cluster is not started, and has other addresses than the one that wrote it. */
export async function readKilledFixture(lineage: Lineage, engine: string, path: string) {
  await unpack(fixtureOf(lineage, engine), path);
  const record = JSON.parse(await readFile(join(path, recordFile), 'utf8')) as KilledRecord;
  return { cluster: await MixedCluster.at(path, engine), record };
}
