import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { Clerk, ClerkError } from '../../../../src/client/index.js';
import { forLoopback, type TestAuthority } from '../../../support/certificates.js';
import { etcdMembers, type EtcdMembers, type Product } from '../../../support/etcd-members.js';
import { freePorts } from '../../../support/free-ports.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { callAt, enableAuth, passwordOf, type CallMethod } from '../../../support/users.js';
import { eventOf } from './clerk-program.js';

/** Starts members with TLS. They advertise an address without a server, so that no client finds a way around its gates. */
export async function startMembers(
  product: Product,
  count: number,
  authority: TestAuthority,
  flags: readonly string[] = [],
): Promise<EtcdMembers> {
  const directory = await mkdtemp(join(authority.directory, `${product}-`));
  const [unusedPort] = await freePorts(1);
  const { cert, key } = authority.issue(`${product}-${unusedPort}`, forLoopback).identity;
  const common = [
    `--cert-file=${cert}`,
    `--key-file=${key}`,
    `--advertise-client-urls=https://127.0.0.1:${unusedPort}`,
    '--bcrypt-cost=4',
  ];
  const members = await etcdMembers(product, directory, count, [...common, ...flags], { hasTls: true });
  await members.start();
  return members;
}

/** Repeats a call that is safe to repeat while the cluster has no leader. */
export const patiently = <Result>(call: () => Promise<Result>): Promise<Result> =>
  until('the cluster responds', hangLimitMs, () =>
    call().catch((error: unknown) => {
      if (error instanceof Error && error.message.includes('UNAVAILABLE')) return undefined;
      throw error;
    }),
  );

/** A cluster with the users `root` and `shop`, as the driver sees it: directly, and as root. */
export class Store {
  readonly root: Clerk;

  private constructor(readonly members: EtcdMembers) {
    const login = { user: 'root', password: passwordOf('root') };
    this.root = new Clerk({ endpoints: members.addresses, ...login, timeoutMs: hangLimitMs });
  }

  static async on(members: EtcdMembers): Promise<Store> {
    const call: CallMethod = (stub, request) => patiently(() => callAt(members.address)(stub, request));
    await enableAuth(call);
    return new Store(members);
  }

  /** Returns the revision of the write. It is repeated if an election of etcd leaves its outcome unknown. */
  put(key: string, value: string): Promise<number> {
    return until(`${key} is written`, hangLimitMs, async () => {
      try {
        return (await this.root.transaction({ then: [{ put: key, value }] })).revision;
      } catch (error) {
        if (error instanceof ClerkError && error.reason === 'OUTCOME_UNKNOWN') return undefined;
        throw error;
      }
    });
  }

  /** Returns the events from one revision through another, which must have a single event below the prefix. */
  async history(prefix: string, fromRevision: number, lastRevision: number): Promise<string[]> {
    const events: string[] = [];
    const signal = AbortSignal.timeout(hangLimitMs);
    for await (const change of await this.root.watch({ prefix }, { fromRevision, signal })) {
      events.push(eventOf(change));
      if (change.kind === 'put' && change.entry.revision === lastRevision) break;
    }
    return events;
  }
}
