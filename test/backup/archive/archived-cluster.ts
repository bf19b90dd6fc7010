import { expect } from 'chai';
import { join } from 'node:path';
import { startReplica } from '../../../src/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { Archive } from '../../../src/backup/archive/archive.js';
import { EtcdClient, range } from '../../api/etcd/etcd-client.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { untilAllServe } from '../../support/all-serve.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

export const contentOf = async (client: EtcdClient, revision = 0) =>
  (await client.range(range('\0', '\0', { revision: BigInt(revision) }))).kvs.map((entry) =>
    Object.values(entry).join(),
  );

/** Resolves with a time that the archive covers, and at which it has a revision. */
export const archivedThrough = (directory: string, revision: number | bigint, cluster?: string) => {
  const sinceMs = Date.now();
  return until(`revision ${revision} is archived`, hangLimitMs, async () => {
    const spans = await Archive.open(directory).then(
      (archive) => archive.spans(),
      () => [],
    );
    const { toMs = 0 } =
      spans
        .find(({ toRevision, clusterId }) => toRevision >= revision && clusterId === (cluster ?? clusterId))
        ?.periods.at(-1) ?? {};
    return toMs > sinceMs ? toMs : undefined;
  });
};

let restores = 0;

/** Restores one replica into a new directory below `parent`. */
export async function restore(parent: string, ...words: string[]) {
  const listen = `127.0.0.1:${(await freePorts(1))[0]!}`;
  const [dataDirectory, address] = [join(parent, `restored-${(restores += 1)}`), peerAddressOf(listen)];
  const place = ['--data-dir', dataDirectory, '--id', '1', '--peers', `1=${address}`];
  const result = await runCommandLine(['snapshot', 'restore', ...words, ...place]);
  const field = (name: string) => new RegExp(`^${name} +(.*)$`, 'm').exec(result.stdout)?.[1] ?? '';
  async function use<Value>(body: (client: EtcdClient, listen: string) => Promise<Value>) {
    expect(result.exitCode, result.stderr).to.equal(0);
    const replica = await startReplica({
      id: 1,
      peers: [{ id: 1, address }],
      listen,
      dataDirectory,
      clusterId: field('clusterId'),
    });
    const client = new EtcdClient(listen);
    try {
      await untilAllServe([replica]);
      return await body(client, listen);
    } finally {
      client.close();
      await replica.close();
    }
  }
  return { ...result, field, use };
}
