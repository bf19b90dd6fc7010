/** Measures how long clients at the relays cannot write during `synod migrate --fence`. Arguments are sizes of the data in MB. */
import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { MemberClient, statusesOf, untilServing } from './load/member-client.js';
import { runSlices } from './load/slices.js';
import { parsePositive } from './options.js';
import { etcd, etcdFlags } from './systems/etcd.js';
import { synod } from './systems/synod.js';
import type { Cluster } from './systems/system.js';
import { Workspace } from './systems/workspace.js';

const valueBytes = 4096;
const intervalMs = 20;
const callTimeoutMs = 15_000;
const settleMs = 3000;

const workspace = new Workspace(tmpdir());
const urlOf = (port: number | undefined): string => `http://127.0.0.1:${port}`;

/** Returns the cluster twice: at its own addresses, and at its relays. */
async function startBeside(source: Cluster, directory: string): Promise<[Cluster, Cluster]> {
  const ports = await workspace.freePorts(3);
  const peers = await workspace.freePorts(3);
  const relays = await workspace.freePorts(3);
  const processes = ports.map((port, index) =>
    workspace.serve(
      ...synod(workspace).commandOf('etcd', [
        `--name=m${index}`,
        `--data-dir=${join(directory, `m${index}`)}`,
        `--listen-client-urls=${urlOf(port)}`,
        `--advertise-client-urls=${urlOf(port)}`,
        `--listen-peer-urls=${urlOf(peers[index])}`,
        `--initial-advertise-peer-urls=${urlOf(peers[index])}`,
        `--initial-cluster=${peers.map((peer, other) => `m${other}=${urlOf(peer)}`).join()}`,
        `--relay-listen=${urlOf(relays[index])}`,
        `--relay-to=${urlOf(source.ports[index])}`,
        ...etcdFlags,
      ]),
    ),
  );
  const cluster = { name: 'Synod', processes, ports, certificates: undefined };
  await statusesOf(cluster);
  return [cluster, await untilServing({ ...cluster, ports: relays })];
}

/** The longest time between two acknowledged puts of one client, until the signal aborts. */
async function longestPauseMs(cluster: Cluster, port: number, signal: AbortSignal): Promise<number> {
  const client = new MemberClient(cluster, port);
  let acknowledgedMs = performance.now();
  let longestMs = 0;
  while (!signal.aborted) {
    const isAcknowledged = await client.put(`pause-${port}`, callTimeoutMs).then(
      () => true,
      () => false,
    );
    longestMs = Math.max(longestMs, performance.now() - acknowledgedMs);
    if (isAcknowledged) acknowledgedMs = performance.now();
    await sleep(intervalMs);
  }
  client.close();
  return longestMs;
}

async function measure(megabytes: number): Promise<string> {
  const directory = join(workspace.directory, String(megabytes));
  const source = await etcd(workspace, resolve('build/go/etcd')).start(join(directory, 'etcd'));
  const count = Math.ceil((megabytes * 1e6) / valueBytes);
  await runSlices(workspace, [source], { workload: 'put', count, valueBytes, slices: 1 });
  const [target, relays] = await startBeside(source, directory);
  const endpoints = target.ports.map((port) => `127.0.0.1:${port}`).join();
  const flags = ['--fence', `--from=${source.ports.map(urlOf).join()}`, `--endpoints=${endpoints}`];
  const command = workspace.spawn(process.execPath, [resolve('build/src/cli/main.js'), 'migrate', ...flags]);
  const done = new AbortController();
  const startMs = performance.now();
  let readyMs = startMs;
  let pauses: Promise<number>[] = [];
  let last = '';
  for await (last of createInterface(command.stderr)) {
    if (last.startsWith('Synod is open')) break;
    if (!last.startsWith('ready for')) continue;
    readyMs = performance.now();
    pauses = relays.ports.map((port) => longestPauseMs(relays, port, done.signal));
    await sleep(settleMs);
    command.stdin.write('\n');
  }
  if (!last.startsWith('Synod is open')) throw new Error(`the move has failed: ${last}`);
  const compareMs = performance.now() - readyMs - settleMs;
  await sleep(settleMs);
  done.abort();
  const pauseMs = Math.max(...(await Promise.all(pauses)));
  await workspace.stopAll();
  rmSync(directory, { recursive: true });
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`;
  return `${megabytes} MB: import ${seconds(readyMs - startMs)}, comparison and changeover ${seconds(compareMs)}, longest pause ${seconds(pauseMs)}`;
}

workspace.closeAtExit();
const sizes = process.argv.slice(2).map((text) => parsePositive(text));
for (const megabytes of sizes.length > 0 ? sizes : [10, 1000]) console.log(await measure(megabytes));
process.exit(0);
