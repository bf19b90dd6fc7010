import type { Server } from 'node:net';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as TextService } from '../../../gen/synod/kv/v1/kv.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { range } from '../../api/etcd/etcd-client.js';
import { attempt, Connection } from '../stress/connection.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { noDeadPings } from './primary-backup.js';
import { slowLink } from './slow-link.js';
import { temporaryDirectory } from './temporary-directory.js';

/** One process of `synod serve`, for clients that read only when they are asked to. */
export class LoneReplica {
  readonly #connections: Connection[] = [];
  readonly #links: Server[] = [];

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

  /** Starts a view service too. */
  static async startPrimary(environment: Record<string, string>): Promise<LoneReplica> {
    const [viewPort, port] = await freePorts(2);
    const viewService = `127.0.0.1:${String(viewPort)}`;
    const address = `127.0.0.1:${String(port)}`;
    await new RunningCommand(['viewd', '--listen', viewService, ...noDeadPings]).printed('stdout', /\n/);
    const place = ['--engine', 'primary-backup', '--view-service', viewService, '--address', address];
    await new RunningCommand(['serve', ...place], environment).printed('stdout', /\n/);
    const replica = new LoneReplica(address, () => Promise.resolve());
    const probe = replica.connect();
    await until('the primary serves', hangLimitMs, () =>
      attempt(probe.call(TextService.get, { key: 'any' })),
    );
    return replica;
  }

  /** Returns an address that leads to the replica through a link with this rate. */
  async addressBehind(bytesPerSecond: number): Promise<string> {
    const [port = 0] = await freePorts(1);
    this.#links.push(await slowLink(port, Number(this.address.split(':')[1]), bytesPerSecond));
    return `127.0.0.1:${port}`;
  }

  connect(address = this.address): Connection {
    const connection = new Connection(address, () => undefined);
    this.#connections.push(connection);
    return connection;
  }

  async close(): Promise<void> {
    for (const connection of this.#connections) connection.close();
    for (const link of this.#links) link.close();
    await killCommands();
    await this.removeDirectory();
  }
}
