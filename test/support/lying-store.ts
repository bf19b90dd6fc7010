import {
  clientId,
  type Request,
  type Result,
  type Session,
  type WriteOperation,
} from '../../src/state/operation.js';
import { Store } from '../../src/state/upgrade/store.js';
import { serve, type Served } from './served.js';
import { serveFakeStore } from './execute.js';

/** An injected bug that affects one in `every` calls. */
export interface Lie {
  readonly kind:
    /** A Get returns the value before the last write. */
    | 'stale-get'
    /** An Append is acknowledged but not executed. */
    | 'dropped-append'
    /** A Put executes again after 40 further writes. */
    | 'repeated-put';
  readonly every: number;
}

/** A gRPC server of the key/value store with an injected bug, for tests of the linearizability checker. */
export interface LyingStore {
  readonly addresses: readonly string[];
  /** Number of operations at each address. */
  readonly counts: readonly number[];
  /** Number of keys that have been written. */
  readonly keyCount: number;
  lie: Lie | undefined;
  /** Number of operations that the store still answers. Later ones receive no answer. */
  answers: number;
  close(): Promise<void>;
}

/** More than can be in flight, so that the Put has been answered, however slow the machine is. */
const repeatedAfterWrites = 40;

class Liar {
  lie: Lie | undefined;
  answers = Infinity;
  readonly #store = new Store();
  readonly #previous = new Map<string, string>();
  readonly #repeats: (WriteOperation | undefined)[] = [];
  /** On a busy machine, a client repeats a write whose response is late. */
  readonly #results = new Map<string, Result>();
  #turn = 0;
  #sessions = 0;

  get keyCount(): number {
    return this.#previous.size;
  }

  #lies(kind: Lie['kind']): boolean {
    if (this.lie?.kind !== kind) return false;
    this.#turn += 1;
    return this.#turn % this.lie.every === 0;
  }

  openSession(): Result {
    this.#sessions += 1;
    return { kind: 'session-opened', clientId: clientId(this.#sessions) };
  }

  get(key: string): Result {
    const previous = this.#lies('stale-get') ? this.#previous.get(key) : undefined;
    if (previous !== undefined) return { kind: 'get', value: previous, found: true };
    return this.#store.get({ kind: 'get', key });
  }

  writeOnce(operation: WriteOperation, session: Session | undefined): Result {
    if (session === undefined) return this.#write(operation);
    const name = `${session.clientId} ${session.sequence}`;
    const result = this.#results.get(name) ?? this.#write(operation);
    this.#results.set(name, result);
    return result;
  }

  #write(operation: WriteOperation): Result {
    const { kind, key } = operation;
    if (kind === 'append' && this.#lies('dropped-append')) return { kind };
    this.#repeats.push(kind === 'put' && this.#lies('repeated-put') ? operation : undefined);
    const repeated = this.#repeats.length > repeatedAfterWrites ? this.#repeats.shift() : undefined;
    if (repeated !== undefined) this.#store.write(repeated);
    const before = this.get(key);
    if (before.kind === 'get') this.#previous.set(key, before.value);
    return this.#store.write(operation);
  }
}

/** @param count number of addresses */
export async function lyingStore(count = 1): Promise<LyingStore> {
  const liar = new Liar();
  const counts = Array.from({ length: count }, () => 0);
  const served: Served[] = [];
  for (let index = 0; index < count; index += 1) {
    const execute = executeAt(liar, () => (counts[index]! += 1));
    served.push(await serve((server) => serveFakeStore(server, execute)));
  }
  return {
    addresses: served.map(({ address }) => address),
    counts,
    get keyCount() {
      return liar.keyCount;
    },
    get lie() {
      return liar.lie;
    },
    set lie(lie) {
      liar.lie = lie;
    },
    get answers() {
      return liar.answers;
    },
    set answers(answers) {
      liar.answers = answers;
    },
    close: async () => {
      await Promise.all(served.map((server) => server.close()));
    },
  };
}

/** Answers requests with the lies of `liar`, or not at all. */
const executeAt =
  (liar: Liar, called: () => void) =>
  (request: Request): Promise<Result> => {
    if (request.kind === 'open-session') return Promise.resolve(liar.openSession());
    if (request.kind === 'close-session') return Promise.resolve({ kind: 'session-closed' });
    called();
    liar.answers -= 1;
    if (liar.answers < 0) return new Promise(() => undefined);
    const { operation, session } = request;
    return Promise.resolve(
      operation.kind === 'get' ? liar.get(operation.key) : liar.writeOnce(operation, session),
    );
  };
