import { join } from 'node:path';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, range } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory } from './temporary-directory.js';

export const ids = [1, 2, 3];

/** Processes of `synod serve` with the given flags, and an etcd client for each. */
export async function flaggedCluster(
  flags: readonly string[],
  environment: Record<string, string> = {},
  replicaCount = ids.length,
) {
  const members = ids.slice(0, replicaCount);
  const directory = await temporaryDirectory();
  const addresses = (await freePorts(replicaCount)).map((port) => `127.0.0.1:${port}`);
  const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join(',');
  const running = new Map<number, { command: RunningCommand; client: EtcdClient }>();
  const client = (id: number) => running.get(id)!.client;

  /** Does not wait until the replica serves. */
  async function launch(id: number, ownFlags = flags) {
    const place = ['--id', String(id), '--peers', peers, '--data-dir', join(directory.path, String(id))];
    const command = new RunningCommand(
      ['serve', ...place, '--election-timeout', '2s', ...ownFlags],
      environment,
    );
    await command.printed('stdout', /\n/);
    running.set(id, { command, client: new EtcdClient(addresses[id - 1]!) });
  }

  async function untilServing(id: number) {
    const { command } = running.get(id)!;
    let hasExited = false;
    void command.exited.then(() => (hasExited = true));
    await until(`replica ${id} serves`, hangLimitMs, async () => {
      if (hasExited) throw new Error(`replica ${id} has exited: ${command.stderr.slice(-4000)}`);
      return (await failure(client(id).range(range('any')))) === 'no error' || undefined;
    });
  }

  return {
    path: directory.path,
    exitOf: (id: number) => running.get(id)!.command.exited,
    pidOf: (id: number) => running.get(id)!.command.pid,
    addresses,
    client,
    launch,
    untilServing,
    logOf: (id: number) => running.get(id)!.command.stderr,
    async start(started = members, ownFlags = flags) {
      await Promise.all(started.map((id) => launch(id, ownFlags).then(() => untilServing(id))));
    },
    async kill(killed = members) {
      for (const id of killed) running.get(id)!.command.kill('SIGKILL');
      for (const id of killed) {
        client(id).close();
        await running.get(id)!.command.exited;
      }
    },
    async close() {
      for (const each of running.values()) each.client.close();
      await killCommands();
      await directory.remove();
    },
  };
}

export type FlaggedCluster = Awaited<ReturnType<typeof flaggedCluster>>;
