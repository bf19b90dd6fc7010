/** Clients that write and read one key through the relays, and the check of their history. */

import type { Client } from '@grpc/grpc-js';
import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { unaryCall } from '../../../src/rpc/channel.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import type { CallMethod } from '../../support/users.js';

interface Operation {
  readonly client: number;
  readonly isPut: boolean;
  readonly startMs: number;
  readonly endMs: number;
  /** In which the key got the value. */
  readonly revision: bigint;
  readonly value: string;
}

export class RelayClients {
  readonly #key = `register/${performance.now()}`;
  readonly #history: Operation[] = [];
  readonly #loops: Promise<void>[];
  #isOver = false;

  /** Each channel keeps to one relay, and reads in a loop of its own, so that a failing write cannot hide a stale read. */
  constructor(private readonly channels: readonly Client[]) {
    this.#loops = channels.flatMap((channel, client) =>
      [true, false].map(async (isPut) => {
        for (let count = 0; !this.#isOver; count += 1) {
          const startMs = performance.now();
          const seen = await (isPut ? this.#put(channel, `${client} ${count}`) : this.#get(channel)).catch(
            () => undefined,
          );
          if (seen) this.#history.push({ client, isPut, startMs, endMs: performance.now(), ...seen });
          await sleep(100);
        }
      }),
    );
  }

  async allWrite(): Promise<void> {
    const sinceMs = performance.now();
    const hasWritten = (index: number) =>
      this.#history.some(({ client, isPut, startMs }) => client === index && isPut && startMs > sinceMs);
    await until('a write succeeds at each relay', hangLimitMs, () =>
      this.channels.every((_, index) => hasWritten(index)) ? true : undefined,
    );
  }

  /** The history is linearizable if the revisions of the final store explain it, and never contradict the order in real time. */
  async expectLinearizable(final: CallMethod): Promise<void> {
    await this.allWrite();
    await this.stop();
    const values = new Map<bigint, string>();
    for (const { revision, value } of this.#history) {
      if (!values.has(revision)) {
        const [found] = (await final(KVService.range, range(this.#key, undefined, { revision }))).kvs;
        values.set(revision, `${found?.modRevision} ${found?.value.toString()}`);
      }
      expect(values.get(revision)).to.equal(`${revision} ${value}`);
    }
    for (const later of this.#history) {
      const floor = later.revision - (later.isPut ? 1n : 0n);
      const newer = this.#history.find(({ endMs, revision }) => endMs < later.startMs && revision > floor);
      expect(newer, `an operation that had ended before revision ${later.revision} was seen`).to.equal(
        undefined,
      );
    }
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
    for (const channel of this.channels) channel.close();
  }

  async #put(channel: Client, value: string) {
    const { header } = await unaryCall(channel, KVService.put)(put(this.#key, value), { timeoutMs: 3000 });
    return { revision: header!.revision, value };
  }

  async #get(channel: Client) {
    const { kvs } = await unaryCall(channel, KVService.range)(range(this.#key), { timeoutMs: 3000 });
    return kvs[0] && { revision: kvs[0].modRevision, value: kvs[0].value.toString() };
  }
}
