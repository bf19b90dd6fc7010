import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdClient, puts, remove, txn } from '../../api/etcd/etcd-client.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { MixedCluster, shortLog } from './cluster.js';
import type { Contents } from './contents.js';
import { backupFile, fixturesDirectory, pack, unpack } from './fixture.js';
import { createCluster } from './life.js';
import type { Software } from './software.js';

const contentsFile = 'contents.json';

const fixtureOf = (format: string, engine: string): string =>
  join(fixturesDirectory, format, `${engine}-cluster`);

/** Returns when the state files have some tombstones of a deferred deletion. Commits write about 500 of them a second. */
async function beginDeferredDeletion(endpoint: string): Promise<void> {
  const client = new EtcdClient(endpoint);
  for (let first = 0; first < 5000; first += 100)
    await client.txn(
      txn(
        [],
        Array.from({ length: 100 }, (_, at) => puts(`deleted/${first + at}`, '')),
      ),
    );
  await sleep(2000);
  await client.deleteRange(remove('deleted/', 'deleted0'));
  client.close();
  await sleep(2500);
}

/** Stores the directories of a killed cluster with state files, a backup of it, and what both contain. */
export async function writeClusterFixture(format: string, engine: string, software: Software): Promise<void> {
  const directory = await temporaryDirectory();
  const { path } = directory;
  const cluster = await MixedCluster.at(path, engine, [...shortLog, '--state-memory-bytes', '1MiB']);
  try {
    const contents = await createCluster(cluster, software);
    await software.run(
      'snapshot',
      'save',
      join(path, backupFile),
      '--timeout',
      '2m',
      '--endpoints',
      cluster.endpoints.join(),
    );
    await beginDeferredDeletion(cluster.endpoints[0]!);
    await cluster.stop('SIGKILL');
    if (!cluster.ids.includes(3)) await rm(cluster.dataOf(3), { recursive: true });
    await writeFile(join(path, contentsFile), JSON.stringify(contents));
    await mkdir(fixtureOf(format, engine));
    await pack(path, fixtureOf(format, engine));
  } finally {
    await cluster.stop('SIGKILL');
    await directory.remove();
  }
}

/** Unpacks a fixture into `path`. The cluster is not started, and has other addresses than the one that wrote it. */
export async function readClusterFixture(format: string, engine: string, path: string) {
  await unpack(fixtureOf(format, engine), path);
  const cluster = await MixedCluster.at(path, engine);
  cluster.ids = (await readdir(path)).map(Number).filter(Number.isInteger).sort();
  const contents = JSON.parse(await readFile(join(path, contentsFile), 'utf8')) as Contents;
  return { cluster, contents, backup: join(path, backupFile) };
}
