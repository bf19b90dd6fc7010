import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { StartReplicaOptions } from '../../../src/server/start-replica.js';
import { EtcdClient, failure, range } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

export const memberCount = 3;

/** An empty store on loopback ports. */
export interface Server {
  /** The client address of the first member. */
  readonly address: string;
  /** Returns the client of a member, counted from 0. */
  client(member: number): EtcdClient;
  close(): Promise<void>;
}

const etcdProgram = 'build/interop/etcd/etcd';

/** Runs the pinned etcdctl, and returns its output. Rejects if it fails. */
export async function etcdctl(address: string, command: string): Promise<string> {
  const timeouts = ['--dial-timeout', '--command-timeout'].map((flag) => `${flag}=${hangLimitMs}ms`);
  const flags = ['--endpoints', address, ...timeouts];
  return (await promisify(execFile)(`${etcdProgram}ctl`, [...flags, ...command.split(' ')])).stdout;
}

/** Starts etcd as a single member, which stands for all members. */
export async function startEtcd(flags: readonly string[] = []): Promise<Server> {
  if (!existsSync(etcdProgram)) throw new Error(`${etcdProgram} is missing; make test TEST=NAME builds it`);
  const [clientAddress, peerAddress] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const [clientUrl, peerUrl] = [`http://${clientAddress}`, `http://${peerAddress}`];
  const directory = await mkdtemp(join(tmpdir(), 'synod-differential-'));
  const child = spawn(
    etcdProgram,
    [
      ...['--name', 'etcd', '--data-dir', directory, '--unsafe-no-fsync', '--log-level', 'panic'],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', `etcd=${peerUrl}`],
      ...flags,
    ],
    { stdio: ['ignore', 'ignore', 'inherit'] },
  );
  const exited = once(child, 'exit');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
    await rm(directory, { recursive: true });
  };
  try {
    const client = await until('etcd serves', hangLimitMs, async () => {
      if (child.exitCode !== null) throw new Error(`etcd exited with code ${child.exitCode}`);
      const candidate = new EtcdClient(clientAddress!);
      if ((await failure(candidate.range(range('a')))) === 'no error') return candidate;
      candidate.close();
      return undefined;
    });
    const close = (): Promise<void> => {
      client.close();
      return stop();
    };
    return { address: clientAddress!, client: () => client, close };
  } catch (error) {
    await stop();
    throw error;
  }
}

export async function startSynod(
  options: Pick<StartReplicaOptions, 'engine' | 'access' | 'quotaBytes' | 'bcryptCost' | 'authToken'>,
): Promise<Server> {
  // The test is not about elections, so a busy machine should not cause one.
  const cluster = await startLocalCluster(memberCount, { ...options, electionTimeoutMs: 2000 });
  const clients = cluster.endpoints.map((endpoint) => new EtcdClient(endpoint));
  return {
    address: cluster.endpoints[0]!,
    client: (member) => clients[member]!,
    close: () => {
      for (const client of clients) client.close();
      return cluster.close();
    },
  };
}
