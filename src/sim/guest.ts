import type { Stub } from '../api/table.js';
import type { StoreConnection } from '../client/store/requests.js';
import { toCallError, type CallError } from '../rpc/call-error.js';
import type { CallOptions } from '../rpc/call.js';
import type { Random } from '../runtime/random.js';
import { ApiTransport, type ClientEnds } from './clusters/api-transport.js';
import { publicPrefix } from './clusters/api.js';
import type { SimulatedCluster } from './clusters/cluster.js';
import { etcdConnection } from './clusters/etcd-connection.js';
import type { SimulatedProcess } from './core/process.js';
import type { Simulation } from './core/simulation.js';

const pauseMs = [200, 2000] as const;
const options: CallOptions = { timeoutMs: 1000 };

const secret = 'secret';
const readable = `${publicPrefix}key`;

/** Requests that the guest has no right to make. */
const forbidden: Readonly<Record<string, (store: StoreConnection) => Promise<unknown>>> = {
  'a put': (store) => store.transact({ then: [{ put: readable, value: '' }] }, options),
  'a deletion': (store) => store.transact({ then: [{ delete: readable }] }, options),
  'a put in a branch that is not taken': (store) =>
    store.transact({ if: [{ key: readable, exists: true }], then: [{ put: readable, value: '' }] }, options),
  'a comparison': (store) =>
    store.transact({ if: [{ key: secret, exists: true }], then: [{ get: readable }] }, options),
  'a get': (store) => store.query({ keys: secret, limit: 0, revision: undefined, keysOnly: false }, options),
  'a list': (store) =>
    store.query(
      { keys: { from: readable, to: secret }, limit: 1, revision: undefined, keysOnly: true },
      options,
    ),
  'a lease': (store) => store.grantLease(1, options),
};

/** The empty message is a valid encoding of every request. */
const withEmptyRequest = (path: string): Stub<undefined, number> => ({
  path,
  requestSerialize: () => Buffer.alloc(0),
  responseDeserialize: ({ length }) => length,
});

/**
 * A client that may only read some keys. It makes forbidden requests, and calls every unary method of the API, so that a new method is
 * simulated without further code. No method may fail with an internal error, and none may do for the guest what needs more rights.
 */
export class Guest {
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  #isStopped = false;

  constructor(
    private readonly simulation: Simulation,
    private readonly cluster: SimulatedCluster,
  ) {
    this.#process = simulation.newProcess('guest');
    this.#random = simulation.randomFor('guest');
  }

  start(): void {
    this.#process.after(this.#random.between(...pauseMs), () => {
      if (this.#isStopped) return;
      const servers = this.cluster.clientEnds('guest', this.#process, 0);
      const ends = this.#draw(servers.filter(({ callee }) => callee() !== undefined));
      if (ends !== undefined) this.#call(ends);
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #call(ends: ClientEnds): void {
    const transport = new ApiTransport(ends, 'guest');
    const attempt = ends.hasEtcd ? this.#draw(Object.entries(forbidden)) : undefined;
    if (attempt !== undefined) this.#expect(attempt[0], attempt[1](etcdConnection(transport)), true);
    const method = this.#draw([...ends.api().table.methods].filter(({ kind }) => kind === 'unary'));
    if (method === undefined) return;
    const response = transport.unary(withEmptyRequest(method.path))(undefined, options);
    this.#expect(method.path, response, method.permission === 'admin');
  }

  #expect(what: string, response: Promise<unknown>, isForbidden: boolean): void {
    const { simulation } = this;
    const onError = ({ code, message }: CallError): void => {
      if (code === 'INTERNAL')
        simulation.reportViolation('clients receive valid errors', `${what}: ${message}`);
      if (code === 'PERMISSION_DENIED') simulation.counters.add('requests without permission rejected');
    };
    response.then(
      () => {
        if (isForbidden)
          simulation.reportViolation('access control', `the read-only client was allowed: ${what}`);
      },
      (error: unknown) => onError(toCallError(error)),
    );
  }

  #draw<Item>(items: readonly Item[]): Item | undefined {
    return items.length === 0 ? undefined : items[this.#random.below(items.length)];
  }
}
