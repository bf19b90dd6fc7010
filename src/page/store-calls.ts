import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { z } from 'zod';
import type { AccessControl } from '../api/access/access-control.js';
import { KeySet } from '../api/access/key-set.js';
import { run } from '../api/etcd/kv.js';
import { oneKey, withPrefix } from '../state/mvcc/key-range.js';
import type { VersionedStore } from '../state/mvcc/store.js';
import type { Transaction } from '../state/mvcc/transaction.js';
import type { ServiceBackend } from '../replica/service-backend.js';
import { isLoopback } from '../rpc/address.js';
import { CallError, toCallError } from '../rpc/call-error.js';
import type { KeyWrite, StoreView, Written } from './protocol.js';
import { PageError, parseBody } from './site.js';
import { StoreReader, type Rights } from './store-view.js';

const binary = z
  .string()
  .refine((text) => !/[\u0100-\uffff]/.test(text), 'expected one character for each byte');
const revision = z.int().nonnegative();
const storeQuery = z.object({
  prefix: binary,
  openFolders: z.array(binary).max(1000),
  key: binary.optional(),
  revision: revision.optional(),
  changesAfter: revision,
});
const keyWrite = z.object({ key: binary.min(1), value: binary.nullable(), ifRevision: revision.optional() });

const allKeys = new KeySet([withPrefix('')]);
const writeLimitMs = 5000;

function transactionOf({ key, value, ifRevision }: KeyWrite): Transaction {
  const range = oneKey(key);
  return {
    compares:
      ifRevision === undefined ? [] : [{ range, target: 'mod', relation: 'equal', operand: ifRevision }],
    success: [
      value === null
        ? { kind: 'delete', range }
        : { kind: 'put', key, value, lease: undefined, keepsLease: (ifRevision ?? 0) > 0 },
    ],
    failure: [],
  };
}

/** Whether a client is on this machine, or has presented a valid certificate. */
const isTrusted = ({ socket }: IncomingMessage): boolean =>
  (socket instanceof TLSSocket && socket.authorized) ||
  isLoopback({ kind: 'tcp', host: socket.remoteAddress?.replace(/^::ffff:/, '') ?? '', port: 0 });

function writeFailure(error: unknown): PageError {
  const { code, reason, message } = toCallError(error);
  if (code === 'INVALID_ARGUMENT') return new PageError(400, `Not written: ${message}.`);
  const outcome = reason === 'NOT_PROPOSED' ? 'Not written' : 'The write may or may not take effect';
  return new PageError(503, `${outcome}: ${message}.`);
}

/** Reads and writes keys for the page of a replica, with the rights of the client. All methods throw `PageError`. */
export class StoreCalls {
  constructor(
    private readonly replica: ServiceBackend,
    private readonly access: AccessControl | undefined,
  ) {}

  readonly rightsOf = ({ headers, socket }: IncomingMessage): Rights => {
    if (this.access === undefined) return { read: allKeys, write: allKeys };
    const metadata = {
      get: (name: string) => (name === 'authorization' ? headers.authorization : undefined),
      getBinary: () => undefined,
    };
    const user = this.access.userOf({ metadata, socket });
    if (user instanceof CallError) throw new PageError(401, `Access is refused: ${user.message}.`);
    return user;
  };

  /** Reads the local state, so that keys can be seen without a majority. */
  readonly read = (body: unknown, request: IncomingMessage): StoreView => {
    const { replica } = this;
    const rights = this.rightsOf(request);
    return {
      ...new StoreReader(this.#store(), rights, parseBody(storeQuery, body)).view((id) =>
        replica.leaseRemainingMs(id),
      ),
      replica: replica.identity.replica,
      writeObstacle: this.#writeObstacle(rights, request)?.message ?? '',
    };
  };

  readonly write = async (body: unknown, request: IncomingMessage): Promise<Written> => {
    const write = parseBody(keyWrite, body);
    const rights = this.rightsOf(request);
    const obstacle = this.#writeObstacle(rights, request);
    if (obstacle !== undefined) throw obstacle;
    // The comparison reads the key.
    if (![rights.read, rights.write].every((keys) => keys.covers(oneKey(write.key))))
      throw new PageError(403, 'Not written: you need the rights to read and to write this key.');
    this.#store();
    const signal = AbortSignal.timeout(writeLimitMs);
    const outcome = await run({ kind: 'transaction', transaction: transactionOf(write) }, [], (received) =>
      this.replica.execute(received, signal),
    ).catch((error: unknown) => {
      throw writeFailure(error);
    });
    if (outcome.succeeded[0] === false)
      throw new PageError(
        409,
        `Not written: the key ${write.ifRevision === 0 ? 'exists already' : 'was changed meanwhile'}.`,
      );
    return { revision: outcome.revision, slot: this.replica.status().log.applied ?? 0 };
  };

  #store(): VersionedStore {
    const { versions } = this.replica;
    if (versions !== undefined) return versions;
    throw new PageError(
      409,
      'Keys cannot be listed: the cluster has no versioned store. Use synod get and synod put.',
    );
  }

  #writeObstacle(rights: Rights, request: IncomingMessage): PageError | undefined {
    if (rights.write.isEmpty) return new PageError(403, 'Read-only: you may write no key.');
    if (this.access === undefined && !isTrusted(request))
      return new PageError(
        403,
        'Read-only: writes from other machines need --access or a client certificate.',
      );
    return this.replica.serving
      ? undefined
      : new PageError(503, 'Read-only, and possibly outdated: the replica does not serve now.');
  }
}
