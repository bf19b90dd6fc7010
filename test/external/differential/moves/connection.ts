import { AuthService } from '../../../../gen/etcdserverpb/rpc.js';
import { describeError, EtcdClient } from '../../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { passwordOf } from '../../../support/users.js';

type Call<Value> = (client: EtcdClient) => Promise<Value>;

/** After these errors, a connection and its token are still good. */
const refusals = /corrupt cluster|space exceeded/;

/** A client of one cluster. After a failure, it turns to the next member, and logs in again. */
export class Connection {
  #client: EtcdClient | undefined;
  #failures = 0;
  #lastError = '';

  constructor(
    private readonly addresses: readonly string[],
    private readonly hasAuth: boolean,
    private readonly limitMs = 1000,
  ) {}

  /** Makes one attempt, and returns undefined if it fails. */
  async attempt<Value>(call: Call<Value>): Promise<Value | undefined> {
    try {
      this.#client ??= await this.#connect();
      return await call(this.#client);
    } catch (error) {
      this.#lastError = describeError(error);
      if (refusals.test(this.#lastError)) return undefined;
      this.#failures += 1;
      this.close();
      return undefined;
    }
  }

  /** Repeats the call until it succeeds. */
  insist<Value>(what: string, call: Call<Value>): Promise<Value> {
    return until(what, hangLimitMs, () => this.attempt(call)).catch((cause: unknown) => {
      throw new Error(`${what}: the last attempt has failed with ${this.#lastError}`, { cause });
    });
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  async #connect(): Promise<EtcdClient> {
    const address = this.addresses[this.#failures % this.addresses.length] ?? '';
    const anonymous = new EtcdClient(address, {}, this.limitMs);
    if (!this.hasAuth) return anonymous;
    try {
      const login = { name: 'root', password: passwordOf('root') };
      const { token } = await anonymous.unary(AuthService.authenticate)(login);
      return new EtcdClient(address, { token }, this.limitMs);
    } catch (error) {
      if (!describeError(error).includes('not enabled')) throw error;
      return new EtcdClient(address, {}, this.limitMs);
    } finally {
      anonymous.close();
    }
  }
}

/** Repeats one call on a connection of its own until it succeeds. */
export async function insistAt<Value>(
  addresses: readonly string[],
  hasAuth: boolean,
  what: string,
  call: Call<Value>,
): Promise<Value> {
  const connection = new Connection(addresses, hasAuth, 3000);
  try {
    return await connection.insist(what, call);
  } finally {
    connection.close();
  }
}
