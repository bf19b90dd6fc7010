// One address at which a member of etcd may run, and what can be learned about it without a majority.

import { once } from 'node:events';
import { connect } from 'node:net';
import { MaintenanceService, type StatusResponse } from '../../gen/etcdserverpb/rpc.js';
import type { Address } from '../rpc/address.js';
import type { PageSource } from '../rpc/http1-get.js';
import { needsLogin } from '../rpc/login.js';
import { MigrationError, type Endpoints } from './endpoints.js';

export interface EtcdServer extends PageSource {
  readonly url: string;
  /** Whether a named URL has the same scheme. The credentials may work only with TLS, or only without it. */
  readonly suitsFlags: boolean;
  /** Its calls do not fail over. */
  readonly calls: Endpoints;
}

export interface EtcdServers {
  /** Those that the operator has named. */
  readonly named: readonly EtcdServer[];
  /** Uses the same credentials at another URL. Returns one object for each URL, and undefined if the text is no URL. */
  at(url: string): EtcdServer | undefined;
}

export interface Response {
  readonly kind: 'responds';
  readonly clusterId: string;
  readonly memberId: string;
  readonly revision: number;
  readonly status: StatusResponse;
}

export type Sighting =
  | Response
  /** A process has the address, but is slow, suspended, or rejects the call. */
  | { readonly kind: 'listens'; readonly problem: string }
  /** Nothing has the address, or its machine is gone. */
  | { readonly kind: 'absent' };

/** Any other failure, such as a lack of descriptors, says nothing about the server. */
const noListener = /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|ENOENT|EHOSTUNREACH|ENETUNREACH|ETIMEDOUT/;

/** The kernel accepts a connection also for a process that does not run at the moment. */
async function hasListener(address: Address, limitMs: number, signal: AbortSignal): Promise<boolean> {
  const socket = connect({ ...address });
  const timer = setTimeout(() => socket.destroy(new Error('ETIMEDOUT')), limitMs);
  try {
    await once(socket, 'connect', { signal });
    return true;
  } catch (error) {
    signal.throwIfAborted();
    // A name with several addresses has one error for each.
    const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
    return !errors.every((one) => noListener.test(String(one)));
  } finally {
    clearTimeout(timer);
    socket.on('error', () => undefined).destroy();
  }
}

export async function look({ address, calls }: EtcdServer, limitMs = calls.timeoutMs): Promise<Sighting> {
  const { signal } = calls;
  try {
    const ask = (): Promise<StatusResponse> =>
      calls.until(signal, limitMs).callOnce(MaintenanceService.status, {});
    // A channel logs in again only after a call has failed for its expired token.
    const status = await ask().catch((error: unknown) => {
      if (error instanceof MigrationError && needsLogin(error.message)) return ask();
      throw error;
    });
    const { clusterId = 0n, memberId = 0n, revision = 0n } = status.header ?? {};
    return {
      kind: 'responds',
      clusterId: String(clusterId),
      memberId: String(memberId),
      revision: Number(revision),
      status,
    };
  } catch (error) {
    if (!(error instanceof MigrationError)) throw error;
    const isListening = await hasListener(address, limitMs, signal);
    return isListening ? { kind: 'listens', problem: error.message } : { kind: 'absent' };
  }
}

export const isOfCluster = (sighting: Sighting | undefined, clusterId: string): sighting is Response =>
  sighting?.kind === 'responds' && sighting.clusterId === clusterId;

/** The servers at those of the URLs that are valid. */
export const serversAt = (servers: EtcdServers, urls: readonly string[]): EtcdServer[] =>
  urls.flatMap((url) => servers.at(url) ?? []);
