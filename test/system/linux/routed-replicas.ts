import { join } from 'node:path';
import { commandPath } from '../processes/command.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';
import { Endpoint } from '../../correctness/scenarios/durability/endpoint.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { RoutedHosts } from './network.js';

/** Three hosts for the replicas of one cluster. @param nameOf the host name by which peers know a replica */
export async function routedReplicas(flags: readonly string[] = [], nameOf?: (host: number) => string) {
  const directory = await temporaryDirectory();
  const network = new RoutedHosts(3);
  const endpoints = network.hosts.map((host) => `${network.address(host)}:7101`);
  const clients = endpoints.map((address) => new Endpoint(address));
  const peers = network.hosts.map((id) => `${id}=${nameOf?.(id) ?? network.address(id)}:7201`).join();
  const processes = new Map<number, TestProcess>();
  const status = (host: number) => clients[host - 1]!.status();
  const start = async (host: number) => {
    const child = new TestProcess([
      ...[...network.on(host), process.execPath, commandPath, 'serve', `--id=${host}`, `--peers=${peers}`],
      ...[`--listen=${endpoints[host - 1]}`, `--peer-listen=${network.address(host)}:7201`, '--insecure'],
      ...[`--data-dir=${join(directory.path, String(host))}`, ...flags],
    ]);
    processes.set(host, child);
    await child.until('it serves', async () => (await status(host))?.serving === true);
  };
  return {
    network,
    endpoints,
    processes,
    status,
    directory: directory.path,
    start: (hosts = network.hosts) => Promise.all(hosts.map(start)),
    async remove() {
      for (const client of clients) client.close();
      await stopProcesses();
      network.remove();
      await directory.remove();
    },
  };
}

export type RoutedReplicas = Awaited<ReturnType<typeof routedReplicas>>;
