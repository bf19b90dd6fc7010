import type { ChildProcess } from 'node:child_process';

/** Those of every API. */
export const basicOperations = ['put', 'get'] as const;
export type BasicOperation = (typeof basicOperations)[number];

/** `txn`: a transaction of the etcd API that changes a key if it exists. */
export const operations = [...basicOperations, 'txn'] as const;
export type Operation = (typeof operations)[number];

/** A running cluster, or a single server. */
export interface Cluster {
  readonly processes: readonly ChildProcess[];
  /** The port of each server for clients. */
  readonly ports: readonly number[];
  /** The file with the authority of the servers, if clients use TLS. */
  readonly ca?: string;
  /** The gRPC path of each operation. KVService has no transactions. */
  readonly paths: Readonly<Record<BasicOperation, string> & Partial<Record<Operation, string>>>;
  /** The index of the leader, or 0 if the system has none. */
  leader(): Promise<number>;
  /** Syncs of the logs of all servers together since the start, or null if there is no log. */
  syncs(): Promise<number | null>;
}

export const systemKinds = ['synod', 'etcd', 'reference'] as const;

export interface System {
  readonly kind: (typeof systemKinds)[number];
  readonly name: string;
  readonly version: string;
  /** Whether the loads use the etcd API. */
  readonly hasEtcdApi: boolean;
  /** The checkout whose client library calls the system, or null if it has none. */
  readonly checkout: string | null;
  /**
   * Starts with empty directories below `directory`, and resolves when every server answers.
   * @param delayMs of the links between the servers; default 0
   */
  start(directory: string, delayMs?: number): Promise<Cluster>;
}
