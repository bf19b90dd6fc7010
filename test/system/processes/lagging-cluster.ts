import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { put, range } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { flaggedCluster } from './flagged-cluster.js';

/** Every tenth value is longer than a part of the backlog. */
const valueOf = (number: number) =>
  `<${number}>`.padEnd(number % 10 === 0 ? 1_200_000 : 20_000, String(number));

/** A cluster with small commits, whose third replica will miss writes. */
export async function laggingCluster() {
  const cluster = await flaggedCluster(['--state-memory-bytes', '1MiB', '--log-limit-bytes', '1MiB']);
  let count = 0;
  const untilAll = (what: string, holds: (id: number) => boolean, ids = [1, 2]) =>
    until(what, hangLimitMs, () => ids.every(holds) || undefined);
  const untilLogged = (id: number, event: string) =>
    untilAll(`replica ${id} logs ${event}`, () => cluster.logOf(id).includes(event), [id]);

  function bytesOf(id: number, prefix: string) {
    const directory = join(cluster.path, String(id));
    return readdirSync(directory)
      .filter((name) => name.startsWith(prefix))
      .reduce(
        (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
        0,
      );
  }

  async function write(writes: number) {
    for (const end = count + writes; count < end; count += 1)
      await cluster.client(1).put(put(`key/${1000 + count}`, valueOf(count)));
  }

  function stateFileOf(id: number, pattern: RegExp) {
    return readdirSync(join(cluster.path, String(id))).find((name) => pattern.test(name));
  }

  /** Starts the third replica, and returns the name of its copy of a state file. */
  async function beginCopy() {
    await cluster.launch(3);
    await untilLogged(3, 'snapshot-fetched');
    const name = () => stateFileOf(3, /^state-\d+\.[a-z]+$/) ?? 'none';
    await untilAll('the copy grows', (id) => bytesOf(id, name()) > 3e6, [3]);
    return name();
  }

  return {
    ...cluster,
    untilAll,
    untilLogged,
    bytesOf,
    write,
    stateFileOf,
    beginCopy,
    /** Starts all replicas, kills the third, and writes 28 MB. */
    async leaveBehind() {
      await cluster.start();
      await write(30);
      for (const id of [1, 2, 3]) await untilLogged(id, 'state-file-created');
      await cluster.kill([3]);
      await cluster.client(1).range(range('any'));
      await write(200);
      await untilAll('both peers have a backlog', (id) => bytesOf(id, 'backlog-') > 0);
    },
    /** The third replica then needs a snapshot. */
    async dropBacklogs() {
      await cluster.kill([1, 2]);
      await cluster.start([1, 2]);
    },
    /** Kills all replicas, and reads from the third. */
    async expectEveryWrite() {
      await cluster.kill();
      await cluster.start([2, 3]);
      for (let number = 0; number < count; number += 1) {
        const { kvs } = await cluster.client(3).range(range(`key/${1000 + number}`));
        expect(kvs[0]?.value.toString() === valueOf(number), `key ${number}`).to.equal(true);
      }
    },
  };
}

export type LaggingCluster = Awaited<ReturnType<typeof laggingCluster>>;
