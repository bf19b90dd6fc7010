import { join } from 'node:path';
import { untilServing } from '../load/member-client.js';
import { goProgram, run } from './programs.js';
import { loopback, tlsFlags, type System } from './system.js';
import type { Workspace } from './workspace.js';

/** etcd checks the address of a peer, which only the server certificate of `synod certs` contains. */
const tlsFiles = {
  'cert-file': 'server.crt',
  'key-file': 'server.key',
  'trusted-ca-file': 'ca.crt',
  'client-cert-file': 'client.crt',
  'client-key-file': 'client.key',
  'peer-cert-file': 'server.crt',
  'peer-key-file': 'server.key',
  'peer-trusted-ca-file': 'ca.crt',
  'peer-client-cert-file': 'client.crt',
  'peer-client-key-file': 'client.key',
};

/** The default quota of 2 GiB is too small for the data of the benchmark. */
export const etcdFlags: readonly string[] = ['--log-level=error', `--quota-backend-bytes=${16 * 2 ** 30}`];

/** Keeps the default ratio of the timeout to the heartbeats. */
const timeoutFlags = (electionTimeoutMs: number | undefined): string[] =>
  electionTimeoutMs === undefined
    ? []
    : [`--election-timeout=${electionTimeoutMs}`, `--heartbeat-interval=${electionTimeoutMs / 10}`];

/** Three members that run `program`. */
export const etcd = (workspace: Workspace, program: string): System => ({
  name: 'etcd',
  version: /^etcd Version: (\S+)/.exec(run(program, ['--version']))?.[1] ?? 'of an unknown version',
  checkout: undefined,
  commandOf: (name, words) => [name === 'etcd' ? program : goProgram(name), words],
  start: async (directory, { certificates, roundTripMs, electionTimeoutMs, network = loopback } = {}) => {
    const ports = await workspace.freePorts(3);
    const peerPorts = await workspace.freePorts(3);
    const listenPorts = await workspace.portsBehind(peerPorts, roundTripMs);
    const hosts = ports.map((_, index) => network.address(index + 1));
    const urlsAt = (at: readonly number[]): string[] =>
      at.map((port, index) => `${certificates === undefined ? 'http' : 'https'}://${hosts[index]}:${port}`);
    const members = urlsAt(peerPorts)
      .map((url, index) => `m${index}=${url}`)
      .join(',');
    const processes = urlsAt(ports).map((url, index) =>
      workspace.serve(
        program,
        [
          `--name=m${index}`,
          `--data-dir=${join(directory, String(index + 1))}`,
          `--listen-client-urls=${url}`,
          `--advertise-client-urls=${url}`,
          `--listen-peer-urls=${urlsAt(listenPorts)[index]}`,
          `--initial-advertise-peer-urls=${urlsAt(peerPorts)[index]}`,
          `--initial-cluster=${members}`,
          ...etcdFlags,
          ...timeoutFlags(electionTimeoutMs),
          ...tlsFlags(certificates, tlsFiles),
        ],
        network.on(index + 1),
      ),
    );
    return await untilServing({ name: 'etcd', processes, ports, hosts, certificates });
  },
});
