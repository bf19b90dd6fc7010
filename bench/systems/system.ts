import type { ChildProcess } from 'node:child_process';

/** Three running members. */
export interface Cluster {
  readonly name: string;
  readonly processes: readonly ChildProcess[];
  /** The client port of each member. */
  readonly ports: readonly number[];
  /** The directory that `synod certs` has filled, if the cluster uses TLS. */
  readonly certificates: string | undefined;
}

export interface System {
  readonly name: string;
  readonly version: string;
  /**
   * Starts a cluster with new data directories below `directory`, and resolves when every member serves.
   * With `certificates`, clients and peers use mutual TLS. `roundTripMs` delays the traffic between members.
   */
  start(directory: string, certificates?: string, roundTripMs?: number): Promise<Cluster>;
}

/** Flags whose values are files in the directory of the certificates, or none without that directory. */
export const tlsFlags = (
  certificates: string | undefined,
  files: Readonly<Record<string, string>>,
): string[] =>
  certificates === undefined
    ? []
    : Object.entries(files).map(([flag, file]) => `--${flag}=${certificates}/${file}`);
