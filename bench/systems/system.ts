import type { ChildProcess } from 'node:child_process';

/** Running members. */
export interface Cluster {
  readonly name: string;
  readonly processes: readonly ChildProcess[];
  /** The client port of each member. */
  readonly ports: readonly number[];
  /** The address of each member. Default: 127.0.0.1. */
  readonly hosts?: readonly string[];
  /** The directory that `synod certs` has filled, if the cluster uses TLS. */
  readonly certificates: string | undefined;
  /** Whether the load comes through the client in clients/go. Default: through plain clientv3. */
  readonly hasGoClient?: boolean;
}

/** Where the members run. They are numbered from 1. */
export interface Network {
  address(member: number): string;
  /** The words that run a program there. */
  on(member: number): readonly string[];
}

export const loopback: Network = { address: () => '127.0.0.1', on: () => [] };

export interface ClusterSettings {
  readonly network?: Network;
  /** With these, clients and peers use mutual TLS. */
  readonly certificates?: string | undefined;
  /** Delays the traffic between members. */
  readonly roundTripMs?: number | undefined;
  readonly electionTimeoutMs?: number;
  /** Only Synod has several. */
  readonly engine?: string | undefined;
}

export interface System {
  readonly name: string;
  readonly version: string;
  /** The built checkout of Synod; undefined for etcd. */
  readonly checkout: string | undefined;
  /** Starts three members with new data directories below `directory`, and resolves when each serves. */
  start(directory: string, settings?: ClusterSettings): Promise<Cluster>;
  /** The program and the arguments with which this system runs a command line of etcd. */
  commandOf(program: 'etcd' | 'etcdutl', words: readonly string[]): [string, readonly string[]];
}

/** Flags whose values are files in the directory of the certificates, or none without that directory. */
export const tlsFlags = (
  certificates: string | undefined,
  files: Readonly<Record<string, string>>,
): string[] =>
  certificates === undefined
    ? []
    : Object.entries(files).map(([flag, file]) => `--${flag}=${certificates}/${file}`);

export const withGoClient = (system: System): System => ({
  ...system,
  start: async (directory, settings) => ({ ...(await system.start(directory, settings)), hasGoClient: true }),
});
