import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { untilServing } from '../load/member-client.js';
import { ownCheckout } from './programs.js';
import { loopback, tlsFlags, type System } from './system.js';
import type { Workspace } from './workspace.js';

export const programIn = (checkout: string): string => join(checkout, 'build/src/cli/main.js');

function versionOf(checkout: string): string {
  const git = spawnSync('git', ['-C', checkout, 'describe', '--always', '--dirty'], { encoding: 'utf8' });
  return git.status === 0 ? git.stdout.trim() : 'of an unknown commit';
}

const tlsFiles = {
  'tls-cert': 'server.crt',
  'tls-key': 'server.key',
  'tls-ca': 'ca.crt',
  'peer-tls-cert': 'peer.crt',
  'peer-tls-key': 'peer.key',
  'peer-tls-ca': 'ca.crt',
};

/** Three replicas of the build in `checkout`. */
export const synod = (
  workspace: Workspace,
  name = 'Synod',
  checkout = ownCheckout,
  flagsOfFirst: readonly string[] = [],
  hasTrails = false,
): System => ({
  name,
  version: versionOf(checkout),
  checkout,
  commandOf: (program, words) => [process.execPath, [programIn(checkout), program, ...words]],
  start: async (
    directory,
    { certificates, roundTripMs, electionTimeoutMs, engine, network = loopback } = {},
  ) => {
    const ports = await workspace.freePorts(3);
    const peerPorts = await workspace.freePorts(3);
    const listenPorts = await workspace.portsBehind(peerPorts, roundTripMs);
    const hosts = ports.map((_, index) => network.address(index + 1));
    const peers = peerPorts.map((port, index) => `${index + 1}=${hosts[index]}:${port}`).join(',');
    const processes = ports.map((port, index) =>
      workspace.serve(
        process.execPath,
        [
          programIn(checkout),
          'serve',
          `--id=${index + 1}`,
          `--peers=${peers}`,
          `--listen=${hosts[index]}:${port}`,
          `--peer-listen=${hosts[index]}:${listenPorts[index]}`,
          `--data-dir=${join(directory, String(index + 1))}`,
          '--log-level=error',
          ...(electionTimeoutMs === undefined ? [] : [`--election-timeout=${electionTimeoutMs}ms`]),
          ...(engine === undefined ? [] : [`--engine=${engine}`]),
          ...tlsFlags(certificates, tlsFiles),
          ...(network === loopback ? [] : ['--insecure']),
          ...(hasTrails ? [`--trail-dir=${join(directory, `trail-${index + 1}`)}`] : []),
          ...(index === 0 ? flagsOfFirst : []),
        ],
        network.on(index + 1),
      ),
    );
    return await untilServing({ name, processes, ports, hosts, certificates });
  },
});

export const synodWithTrails = (workspace: Workspace): System =>
  synod(workspace, 'Synod', ownCheckout, [], true);
