// Judges an exit with 0 by what the clients have seen. The numbers of the exclusions are those in the header of moves.soak.test.ts.

import { expect } from 'chai';
import { range, type EtcdClient } from '../../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { Contender, Holder, ttlSeconds, Writer } from './clients.js';
import { Connection } from './connection.js';
import type { Site } from './site.js';

export class Oracle {
  /** These two are never directed to Synod. */
  readonly overlooked: Writer;
  readonly holder: Holder;
  readonly relayed: Writer;
  readonly redirected: Writer;
  readonly contender: Contender;
  /** The first disarm of a restarted etcd that no command was watching. */
  #disarmedMs = Infinity;
  /** A command could see all that etcd had accepted before this time. */
  #observedMs = 0;
  /** When the operator restarted an etcd that had been declared stopped for good. */
  #revivedMs = Infinity;
  #acceptedSinceMs = Infinity;

  constructor(private readonly site: Site) {
    const { etcd, synod, relayAddress } = site.servers;
    const connectTo = (addresses: readonly string[]) => new Connection(addresses, site.layout.hasAuth);
    this.overlooked = new Writer('overlooked', connectTo(etcd.addresses));
    this.holder = new Holder(connectTo(etcd.addresses));
    this.relayed = new Writer('relayed', connectTo([relayAddress]));
    this.redirected = new Writer('redirected', connectTo(synod.addresses));
    this.contender = new Contender(connectTo(synod.addresses));
  }

  async start(): Promise<void> {
    await this.overlooked.putSpareKeys();
    this.overlooked.start();
    this.holder.start();
    if (this.site.layout.relay !== 'none') this.relayed.start();
    await until('the lock has a holder', hangLimitMs, () => this.holder.renewals[0]);
  }

  /** A write would spoil an empty Synod, so its clients start once it has opened. */
  startClientsOfSynod(): void {
    this.redirected.start();
    this.contender.start();
  }

  async stop(): Promise<void> {
    const clients = [this.overlooked, this.holder, this.relayed, this.redirected, this.contender];
    await Promise.all(clients.map((client) => client.stop()));
  }

  /** Exclusion 1. */
  noteUnwatchedDisarm(): void {
    this.#disarmedMs = Math.min(this.#disarmedMs, performance.now());
  }

  noteObservation(beganMs: number): void {
    this.#observedMs = beganMs;
  }

  /** Exclusion 2. */
  noteRevival(): void {
    this.#revivedMs = Math.min(this.#revivedMs, performance.now());
  }

  noteAcceptedLoss(sinceMs: number): void {
    this.#acceptedSinceMs = sinceMs;
  }

  /** Applies the exclusions for good, because a restored etcd takes the place of the stopped one. */
  noteRestore(discardedSinceMs: number): void {
    const fromMs = Math.min(this.#excusedFromMs, discardedSinceMs);
    this.overlooked.writes = this.overlooked.writes.filter(({ acknowledgedMs }) => acknowledgedMs < fromMs);
    this.holder.renewals = this.holder.renewals.filter(
      ({ lockedMs, sentMs }) => lockedMs < fromMs && sentMs < this.#lastSentMs,
    );
    this.#disarmedMs = Infinity;
    this.#revivedMs = Infinity;
    this.#acceptedSinceMs = Infinity;
  }

  async expectNoLoss(store: 'Synod' | 'etcd'): Promise<void> {
    const excusedFromMs = this.#excusedFromMs;
    const writes = [
      ...this.overlooked.writes.filter(({ acknowledgedMs }) => acknowledgedMs < excusedFromMs),
      ...this.relayed.writes,
      ...this.redirected.writes,
    ];
    const read = (client: EtcdClient) => client.range(range('written/', 'written0', { keysOnly: true }));
    const what = `a read at ${store}`;
    const { kvs } = await (store === 'Synod' ? this.site.atSynod(what, read) : this.site.atEtcd(what, read));
    const present = new Set(kvs.map(({ key }) => key.toString()));
    const missing = writes.filter(({ key, isDeletion }) => present.has(key) === isDeletion);
    const names = missing.map(({ key, isDeletion }) => `${isDeletion ? 'delete' : 'put'} ${key}`);
    expect(names.length, `${store} lacks acknowledged writes (${names.slice(0, 4).join(', ')})`).to.equal(0);

    const contendedMs = this.contender.lockedMs ?? Infinity;
    const lastSentMs = this.#lastSentMs;
    const overlapping = this.holder.renewals.filter(
      ({ lockedMs, sentMs }) =>
        lockedMs < excusedFromMs && sentMs < lastSentMs && sentMs + 1000 * ttlSeconds > contendedMs,
    );
    expect(overlapping.length, 'the lock has had two holders').to.equal(0);
  }

  /** Later renewals do not count. */
  get #lastSentMs(): number {
    return Math.min(Math.max(this.#revivedMs, this.#observedMs), this.#acceptedSinceMs);
  }

  /** What the old etcd has acknowledged from this time on does not count. */
  get #excusedFromMs(): number {
    return Math.min(Math.max(this.#disarmedMs, this.#observedMs), this.#acceptedSinceMs);
  }
}
