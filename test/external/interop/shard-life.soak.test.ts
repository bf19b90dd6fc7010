import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { flaggedCluster, ids, type FlaggedCluster } from '../../system/processes/flagged-cluster.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const mebibyte = 2 ** 20;
const [tenantCount, keysPerTransaction, valueBytes] = [24, 40, 4096];
/** The balancer weighs a smaller store only near a quota. A drain would then spread the shards by their number, also to the small group 1. */
const weighedBytes = 64 * mebibyte;
const valueOf = (key: string) => key.padEnd(valueBytes, '.');

async function etcdctl(endpoints: readonly string[], words: readonly string[], input = '') {
  const child = spawn(resolve('build/interop/etcd/etcdctl'), [
    `--endpoints=${endpoints.join()}`,
    '--command-timeout=20s',
    ...words,
  ]);
  const [out, errors] = [child.stdout.toArray(), child.stderr.toArray()];
  child.stdin.end(input);
  const [code] = (await once(child, 'close')) as [number];
  return {
    code,
    stdout: Buffer.concat(await out).toString(),
    stderr: Buffer.concat(await errors).toString(),
  };
}

describe('a store that outgrows one group', () => {
  it('is cured of NOSPACE by new groups, triples, is restored as three groups, and gives one up', async () => {
    const directory = await temporaryDirectory();
    const flagsOf = (index: number) => [
      '--keep-history',
      '--quota-backend-bytes',
      `${(index === 0 ? 24 : 96) * mebibyte}`,
    ];
    const groups = await Promise.all([0, 1, 2].map((index) => flaggedCluster(flagsOf(index))));
    const [root, ...others] = groups as [FlaggedCluster, ...FlaggedCluster[]];
    const synod = async (...words: string[]) => {
      const { exitCode, stdout, stderr } = await (words.includes('--endpoints') ? runClient : runCommandLine)(
        words,
      );
      expect(exitCode, `${words.join(' ')}: ${stderr}`).to.equal(0);
      return stdout;
    };
    const atRoot = (...words: string[]) => synod(...words, '--endpoints', root.addresses.join());
    const leaderOf = ({ addresses }: FlaggedCluster) =>
      until('the group has a leader', hangLimitMs, async () => {
        const { stdout } = await runClient(['status', '--json', '--endpoints', addresses.join()]);
        // The exit code also depends on the other groups, which can be vacant.
        if (!stdout.includes('"serving"')) return undefined;
        const { replicas } = JSON.parse(stdout) as {
          replicas: { serving?: boolean; leader?: { id: number } | null }[];
        };
        const isLed = replicas.every(({ leader }) => leader) && replicas.some(({ serving }) => serving);
        return isLed ? replicas[0]!.leader!.id : undefined;
      });
    const acknowledged: string[] = [];
    let transactions = 0;
    /** Writes new keys for the next tenant, and returns the error. */
    const write = async () => {
      const prefix = `/tenants/${(transactions += 1) % tenantCount}/${transactions}/`;
      const keys = Array.from({ length: keysPerTransaction }, (_, index) => `${prefix}${index}`);
      const input = `\n${keys.map((key) => `put ${key} ${valueOf(key)}\n`).join('')}\n\n`;
      const { code, stderr } = await etcdctl(root.addresses, ['txn'], input);
      if (code === 0) acknowledged.push(...keys);
      return code === 0 ? undefined : stderr;
    };
    const expectAll = async () => {
      // The list has about 70 MB, so only a hang may end it.
      const list = ['get', '--prefix', '/tenants/', `--command-timeout=${hangLimitMs}ms`];
      const { stdout, stderr } = await etcdctl(root.addresses, list);
      const lines = stdout.split('\n');
      const found = new Map(
        lines.flatMap((key, index) => (index % 2 === 0 ? [[key, lines[index + 1]] as const] : [])),
      );
      expect(
        acknowledged.filter((key) => found.get(key) !== valueOf(key)),
        stderr,
      ).to.have.lengthOf(0);
    };
    const startMs = performance.now();
    const report = (text: string) =>
      console.log(`  ${Math.round((performance.now() - startMs) / 1000)} s: ${text}`);
    try {
      await Promise.all(groups.map((group) => group.start()));
      expect(await until('the store is full', 5 * hangLimitMs, write)).to.include('database space exceeded');
      const fullCount = acknowledged.length;
      report(`NOSPACE at ${fullCount} keys`);

      await atRoot('shard', 'allow', '/tenants/', '--depth', '1');
      for (const { addresses } of others) await atRoot('group', 'add', addresses[0]!);
      let streak = 0;
      await until('all tenants write again', 2 * hangLimitMs, async () => {
        streak = (await write()) === undefined ? streak + 1 : 0;
        return streak === tenantCount || undefined;
      });
      report('all tenants write again');

      const failures: string[] = [];
      for (let round = 1; round <= 3; round += 1) {
        const group = groups[round % 3]!;
        const leader = await leaderOf(group);
        // The leader dies during a write, and the data then grows without it.
        const [interruption] = await Promise.all([write(), sleep(50).then(() => group.kill([leader]))]);
        if (interruption !== undefined) failures.push(interruption);
        await until('the data grows', 2 * hangLimitMs, async () => {
          const failure = await write();
          if (failure !== undefined) failures.push(failure);
          return acknowledged.length >= (1 + (2 * round) / 3) * fullCount || undefined;
        });
        await group.start([leader]);
      }
      report(
        `${acknowledged.length} keys; ${failures.length} transactions failed, ${failures.filter((text) => text.includes('space')).length} for lack of space`,
      );
      await expectAll();

      const backup = join(directory.path, 'backup.synod');
      await atRoot('snapshot', 'save', backup);
      for (const group of groups) await group.kill();
      for (const [index, group] of groups.entries()) {
        const peers = group.addresses.map((address, at) => `${at + 1}=${peerAddressOf(address)}`).join();
        let clusterId = '';
        for (const id of ids) {
          const place = ['--data-dir', join(group.path, `${id}`), '--id', `${id}`, '--peers', peers];
          await rm(join(group.path, `${id}`), { recursive: true });
          const printed = await synod(
            'snapshot',
            'restore',
            backup,
            '--group',
            `${index + 1}`,
            ...place,
            '--json',
          );
          ({ clusterId } = JSON.parse(printed) as { clusterId: string });
        }
        for (const id of ids) await group.launch(id, [...flagsOf(index), '--cluster-id', clusterId]);
      }
      for (const group of groups) await leaderOf(group);
      for (const { addresses } of others) await atRoot('group', 'add', addresses[0]!);
      await expectAll();
      report(`restored as\n${await atRoot('group', 'list')}`);

      await until('the balancer has weighed the restored shards', hangLimitMs, async () => {
        const sizes = (await atRoot('shard', 'list', '--json')).matchAll(/"bytes": ?(\d+)/g);
        return sizes.reduce((sum, [, bytes]) => sum + Number(bytes), 0) >= weighedBytes || undefined;
      });
      await atRoot('group', 'drain', '2');
      await atRoot('group', 'remove', '2');
      await others[0]!.kill();
      await expectAll();
      expect(await write()).to.equal(undefined);
      report('group 2 is drained');
    } finally {
      for (const group of groups) await group.close();
      await directory.remove();
    }
  }).timeout(20 * hangLimitMs);
});
