import { AccessControl } from '../../src/api/access/access-control.js';
import type { Passwords } from '../../src/api/access/passwords.js';
import { StoredUsers } from '../../src/api/access/stored-users.js';
import { SimpleTokens } from '../../src/api/access/tokens.js';
import { storeMethods } from '../../src/api/store-methods.js';
import { MethodTable } from '../../src/api/table.js';
import type { Replica } from '../../src/replica/replica.js';
import { CallError } from '../../src/rpc/call-error.js';
import { metadataOf } from '../../src/rpc/metadata.js';
import { abortable } from '../../src/runtime/abort.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import type { SimulatedCluster } from './simulated-cluster.js';
import type { CallMethod } from './users.js';

export const tokenTtlMs = 20_000;
const deadlineMs = 3000;

/** bcrypt runs on threads, outside simulated time. */
const passwords: Passwords = {
  hash: (password) => Promise.resolve(password),
  matches: (password, hash) => Promise.resolve(password === hash),
};

const unavailable = () => new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message: 'no response' });

/** Calls the API of simulated replicas, with the users of the Auth API in place of an access file. */
export function simulatedCalls(cluster: SimulatedCluster) {
  const tables = new WeakMap<Replica, MethodTable>();
  const { clock } = cluster;
  const random = cluster.simulation.randomFor('tokens');
  const tableOf = (id: number) => {
    const replica = cluster.cluster.replicaOn(cluster.machine(id));
    if (replica === undefined) throw unavailable();
    if (!tables.has(replica)) {
      const tokens = new SimpleTokens(replica.loggedIn, tokenTtlMs, clock, random);
      const access = new AccessControl(undefined, new StoredUsers(replica, tokens, passwords));
      const etcd = { clock, random, schemes: { clients: 'http', peers: 'http' } } as const;
      tables.set(replica, new MethodTable(storeMethods({ replica, access, etcd }).methods, access));
    }
    return tables.get(replica)!;
  };
  cluster.ids.forEach(tableOf);
  return (id: number, headers: Record<string, string> = {}): CallMethod =>
    async (stub, request) => {
      const signal = new Cancellation();
      const deadline = clock.timer(deadlineMs, () => signal.abort());
      const context = { metadata: metadataOf(headers), connection: {}, signal };
      return await abortable(tableOf(id).call(stub, request, context), signal, unavailable).finally(() =>
        deadline.cancel(),
      );
    };
}
