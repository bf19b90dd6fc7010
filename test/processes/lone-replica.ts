import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { range } from '../api/etcd/etcd-client.js';
import { attempt, Connection } from '../stress/connection.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory } from './temporary-directory.js';

/** One process of `synod serve`, for clients that read only when they are asked to. */
export class LoneReplica {
  readonly #connections: Connection[] = [];

  private constructor(
    readonly address: string,
    private readonly removeDirectory: () => Promise<void>,
  ) {}

  static async start(flags: readonly string[], environment: Record<string, string>): Promise<LoneReplica> {
    const directory = await temporaryDirectory();
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${String(port)}`;
    const place = ['--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--data-dir', directory.path];
    await new RunningCommand(['serve', ...place, ...flags], environment).printed('stdout', /\n/);
    const replica = new LoneReplica(address, () => directory.remove());
    const probe = replica.connect();
    await until('the replica serves', hangLimitMs, () => attempt(probe.call(KVService.range, range('any'))));
    return replica;
  }

  connect(): Connection {
    const connection = new Connection(this.address, () => undefined);
    this.#connections.push(connection);
    return connection;
  }

  async close(): Promise<void> {
    for (const connection of this.#connections) connection.close();
    await killCommands();
    await this.removeDirectory();
  }
}
