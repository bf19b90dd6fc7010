// The servers of one sequence, and what an operator can do to them without Synod's commands.

import { rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../../../gen/etcdserverpb/rpc.js';
import { describeError, put, puts, range, txn, type EtcdClient } from '../../../api/etcd/etcd-client.js';
import { etcdMembers, type EtcdMembers } from '../../../support/etcd-members.js';
import type { EtcdVersion } from '../../../support/etcd-versions.js';
import { freePorts } from '../../../support/free-ports.js';
import { callAt, enableAuth } from '../../../support/users.js';
import { insistAt } from './connection.js';

export interface Layout {
  readonly etcdCount: number;
  readonly synodCount: number;
  readonly hasAuth: boolean;
  readonly relay: 'none' | 'to etcd' | 'to another cluster';
  /** The share of a small quota that etcd has used; 0 if it has the default quota. */
  readonly quotaShare: number;
}

const smallQuotaBytes = 4 * 2 ** 20;
const fastFlags = [
  '--unsafe-no-fsync',
  '--heartbeat-interval=30',
  '--election-timeout=300',
  '--bcrypt-cost=4',
];

const acceptsConnections = (address: string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
    socket.once('error', () => resolve(false));
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
  });

/** The flags that a restart can change. */
interface Settings {
  etcdFlags: string[];
  relayFlags: string[];
}

interface Servers {
  readonly etcd: EtcdMembers;
  readonly synod: EtcdMembers;
  readonly other: EtcdMembers;
  readonly relayAddress: string;
  readonly unusedAddress: string;
}

export class Site {
  readonly slowMembers = new Set<number>();
  readonly members: number[];
  #lastChange = Promise.resolve();

  private constructor(
    readonly layout: Layout,
    readonly servers: Servers,
    private readonly settings: Settings,
  ) {
    this.members = [...servers.etcd.addresses.keys()];
  }

  static async start(version: EtcdVersion, layout: Layout, directory: string): Promise<Site> {
    const etcdFlags = layout.quotaShare > 0 ? [`--quota-backend-bytes=${smallQuotaBytes}`] : [];
    const settings: Settings = { etcdFlags, relayFlags: [] };
    const [relayPort, unusedPort] = await freePorts(2);
    const servers: Servers = {
      etcd: await etcdMembers('etcd', join(directory, 'etcd'), layout.etcdCount, fastFlags, {
        ...version,
        flagsOf: () => settings.etcdFlags,
      }),
      synod: await etcdMembers('synod', join(directory, 'synod'), layout.synodCount, [], {
        flagsOf: (index) => (index === 0 ? settings.relayFlags : []),
      }),
      other: await etcdMembers('etcd', join(directory, 'other'), 1, fastFlags, version),
      relayAddress: `127.0.0.1:${relayPort}`,
      unusedAddress: `127.0.0.1:${unusedPort}`,
    };
    const site = new Site(layout, servers, settings);
    if (layout.relay === 'to etcd') site.#relayTo(servers.etcd.address);
    if (layout.relay === 'to another cluster') site.#relayTo(await site.otherAddress());
    await Promise.all([servers.synod.start(), site.#startFirstEtcd()]);
    return site;
  }

  /** The members of etcd that have a process, even a slow one. */
  get runningMembers(): number[] {
    const { daemons } = this.servers.etcd;
    return this.members.filter((index) => index < daemons.length && daemons[index]?.exit === undefined);
  }

  get respondingMembers(): number[] {
    return this.runningMembers.filter((index) => !this.slowMembers.has(index));
  }

  get hasMajority(): boolean {
    return 2 * this.respondingMembers.length > this.members.length;
  }

  get isWhole(): boolean {
    return this.respondingMembers.length === this.members.length;
  }

  get hasSmallQuota(): boolean {
    return this.settings.etcdFlags.length > 0;
  }

  /** Starts the other cluster when it is first needed. */
  async otherAddress(): Promise<string> {
    const { other } = this.servers;
    if (other.daemons.length === 0) await other.start();
    return other.address;
  }

  atEtcd<Value>(
    what: string,
    call: (client: EtcdClient) => Promise<Value>,
    members = this.respondingMembers,
  ) {
    const addresses = this.servers.etcd.addresses.filter((_, index) => members.includes(index));
    return insistAt(addresses, this.layout.hasAuth, what, call);
  }

  atSynod<Value>(what: string, call: (client: EtcdClient) => Promise<Value>): Promise<Value> {
    return insistAt(this.servers.synod.addresses, this.layout.hasAuth, what, call);
  }

  async synodServes(): Promise<boolean> {
    const response = await fetch(`http://${this.servers.synod.address}/readyz`);
    await response.text();
    return response.ok;
  }

  stop(members: readonly number[]): Promise<void> {
    return this.#inTurn(async () => {
      for (const index of members) {
        await this.servers.etcd.daemons[index]?.stop();
        this.slowMembers.delete(index);
      }
      await this.#awaitLeader();
    });
  }

  stopAll(): Promise<void> {
    return this.#inTurn(async () => {
      await this.servers.etcd.stop();
      this.slowMembers.clear();
    });
  }

  /** Starts the members that are stopped, and lets the slow ones continue. */
  start(members = this.members): Promise<void> {
    return this.#inTurn(async () => {
      const { etcd } = this.servers;
      const stopped = members.filter((index) => !this.runningMembers.includes(index));
      const started = stopped.map((index) =>
        etcd.launch(index).until('etcd listens', () => acceptsConnections(etcd.addresses[index] ?? '')),
      );
      await Promise.all(started);
      for (const index of members) if (this.slowMembers.delete(index)) etcd.daemons[index]?.kill('SIGCONT');
      await this.#awaitLeader();
    });
  }

  slowDown(members: readonly number[]): Promise<void> {
    return this.#inTurn(async () => {
      for (const index of members) {
        this.servers.etcd.daemons[index]?.kill('SIGSTOP');
        this.slowMembers.add(index);
      }
      await this.#awaitLeader();
    });
  }

  /** Does what `etcdctl alarm disarm` does, or clears only the alarms of one type. */
  async disarm(type?: AlarmType): Promise<void> {
    const list = { action: AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE };
    const { alarms } = await this.atEtcd('the list of alarms', (client) => client.alarm(list));
    for (const { memberID, alarm } of alarms.filter((found) => found.alarm === (type ?? found.alarm)))
      await this.atEtcd('a disarm', (client) =>
        client.alarm({ action: AlarmAction.DEACTIVATE, memberID, alarm }),
      );
  }

  /** Returns etcd's response. */
  putValue(bytes: number): Promise<string> {
    return this.atEtcd('a put', async (client) => {
      try {
        await client.put(put('value', 'x'.repeat(bytes)));
        return 'accepted';
      } catch (error) {
        if (!/corrupt cluster|space exceeded/.test(describeError(error))) throw error;
        return describeError(error);
      }
    });
  }

  async raiseQuota(): Promise<void> {
    this.settings.etcdFlags = [];
    await this.stopAll();
    await this.start();
    await this.disarm(AlarmType.NOSPACE);
  }

  /** Replaces the directories of etcd, and leaves it stopped. */
  async restore(file: string): Promise<void> {
    const { etcd } = this.servers;
    await this.stopAll();
    for (const index of this.members) await rm(etcd.directoryOf(index), { recursive: true });
    this.settings.etcdFlags = [];
    await etcd.restore(file);
  }

  /** Starts an empty Synod at the same addresses, whose relay leads to etcd. */
  async replaceSynod(): Promise<void> {
    const { synod, etcd } = this.servers;
    await synod.stop();
    for (const index of synod.addresses.keys()) await rm(synod.directoryOf(index), { recursive: true });
    if (this.layout.relay !== 'none') this.#relayTo(etcd.address);
    await synod.start();
  }

  /** An incident during a command must not kill a member whose start another action is waiting for. */
  #inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.#lastChange.then(change);
    this.#lastChange = done.catch(() => undefined);
    return done;
  }

  #relayTo(address: string): void {
    this.settings.relayFlags = [
      `--relay-listen=http://${this.servers.relayAddress}`,
      `--relay-to=http://${address}`,
    ];
  }

  async #awaitLeader(): Promise<void> {
    if (!this.hasMajority) return;
    for (const index of this.respondingMembers)
      await this.atEtcd(`a read at member ${index} of etcd`, (client) => client.range(range('lock')), [
        index,
      ]);
  }

  async #startFirstEtcd(): Promise<void> {
    await this.start();
    await this.#fill(this.layout.quotaShare * smallQuotaBytes);
    if (this.layout.hasAuth) await enableAuth(callAt(this.servers.etcd.address));
  }

  async #fill(bytes: number): Promise<void> {
    const valueBytes = 8000;
    const sizeOfFile = async (): Promise<number> =>
      Number((await this.atEtcd('the status', (client) => client.status({}))).dbSize);
    for (let round = 0; round < 20; round += 1) {
      const missing = Math.min(100, Math.floor((bytes - (await sizeOfFile())) / valueBytes / 1.3));
      if (missing < 8) return;
      const keys = Array.from({ length: missing }, (_, index) => `filler/${round}/${index}`);
      const request = txn(
        [],
        keys.map((key) => puts(key, 'x'.repeat(valueBytes))),
      );
      await this.atEtcd('a filling put', (client) => client.txn(request));
      // etcd measures its file when it commits, which it does every 100 ms.
      await sleep(150);
    }
  }
}
