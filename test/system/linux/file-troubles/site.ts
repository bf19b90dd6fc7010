import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { peerAddressOf } from '../../../../src/server/addresses.js';
import { EtcdClient, failure, put, range } from '../../../api/etcd/etcd-client.js';
import { contentOf } from '../../../backup/archive/archived-cluster.js';
import { freePorts } from '../../../support/free-ports.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { synod } from '../../../trail/recorded.js';
import { RunningCommand } from '../../processes/command.js';
import { HangFiles } from '../../processes/hang-files.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../processes/temporary-directory.js';
import { smallDisk } from '../small-disk.js';

/** A moment at which all keys had one value. */
export interface Moment {
  readonly value: string;
  readonly revision: number;
  readonly time: string;
}

/** One process of `synod serve`, whose trail and backup directory are on a mount of their own. */
export class Site {
  readonly mount: ReturnType<typeof smallDisk>;
  readonly shim: HangFiles;
  /** The writes below `listed/`, oldest first. No command changes those keys. */
  readonly listed: { readonly revision: number; readonly key: string }[] = [];
  readonly #compacted = new Map<number, string[]>();
  client!: EtcdClient;
  replica!: RunningCommand;

  private constructor(
    readonly directory: TemporaryDirectory,
    readonly address: string,
    private readonly flags: readonly string[],
  ) {
    this.mount = smallDisk(this.pathOf('mount'), 64);
    this.shim = new HangFiles(directory.path);
  }

  static async create(flags: readonly string[]): Promise<Site> {
    return new Site(await temporaryDirectory(), `127.0.0.1:${(await freePorts(1))[0]}`, flags);
  }

  get archive(): string {
    return this.pathOf('mount/backups');
  }

  pathOf(name: string): string {
    return join(this.directory.path, name);
  }

  newestFile(directory: string, suffix: string): string {
    const names = readdirSync(this.pathOf(`mount/${directory}`)).filter((name) => name.endsWith(suffix));
    return this.pathOf(`mount/${directory}/${names.sort().at(-1)}`);
  }

  async start(): Promise<void> {
    const place = [
      '--id',
      '1',
      '--peers',
      `1=${peerAddressOf(this.address)}`,
      '--data-dir',
      this.pathOf('data'),
    ];
    const trail = ['--trail-dir', this.pathOf('mount/trail'), '--trail-max-age', '30d'];
    const backups = ['--backup-dir', this.archive, '--backup-archive', '--backup-keep', '1000'];
    this.replica = new RunningCommand(
      ['serve', ...place, ...trail, ...backups, ...this.flags],
      this.shim.environment,
    );
    await this.replica.printed('stdout', /\n/);
    this.client = new EtcdClient(this.address);
    await until(
      'the replica serves',
      hangLimitMs,
      async () => (await failure(this.client.range(range('any')))) === 'no error' || undefined,
    );
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.client.close();
    this.replica.kill(signal);
    await this.replica.exited;
  }

  async writeAll(value: string): Promise<Moment> {
    let revision = 0;
    for (const key of ['listed/1', 'listed/2', 'undone/1', 'undone/2']) {
      revision = Number((await this.client.put(put(key, value))).header?.revision);
      if (key.startsWith('listed/')) this.listed.push({ revision, key });
    }
    // Times have whole milliseconds.
    await sleep(2);
    return { value, revision, time: new Date().toISOString() };
  }

  /** Keeps the compacted states for `contentAt`. */
  async compact(revision: number): Promise<void> {
    for (let earlier = 1; earlier < revision; earlier += 1)
      this.#compacted.set(earlier, await contentOf(this.client, earlier));
    await synod('compact', String(revision), '--endpoints', this.address);
  }

  async contentAt(revision: number): Promise<string[]> {
    return this.#compacted.get(revision) ?? contentOf(this.client, revision);
  }

  async close(): Promise<void> {
    await this.stop('SIGKILL');
    await this.shim.heal();
    this.mount.unmount();
    await this.directory.remove();
  }
}
