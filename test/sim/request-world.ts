import { expect } from 'chai';
import { KVServiceService as keyValues } from '../../gen/synod/kv/v1/kv.js';
import { ShardServiceService as shards } from '../../gen/synod/shard/v1/shard.js';
import { toCallError } from '../../src/rpc/call-error.js';
import { ApiTransport } from '../../src/sim/clusters/api-transport.js';
import type { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import type { VotingClusterOptions } from '../../src/sim/clusters/voting-options.js';
import type { Machine } from '../../src/sim/core/machine.js';
import { epochMs } from '../../src/sim/monitors/trail-times.js';
import { keptRequestLimits } from '../../src/state/limits.js';
import { requestName } from '../../src/state/sessions/request-name.js';
import { mapOf } from '../../src/state/shards/map-versions.js';
import { seed } from '../support/run-settings.js';
import { SimulatedGroups } from '../support/simulated-groups.js';

export const limits = {
  ...keptRequestLimits,
  bytes: 3000,
  blockBytes: 100,
  leastCount: 1,
  ageMs: 6000,
  aheadMs: 500,
};

/** Simulated groups whose small tables of request ids overflow and age within seconds. */
export class World {
  readonly groups: SimulatedGroups;
  #others = 0;

  constructor(engine: 'omnipaxos' | 'paxos' = 'omnipaxos', overrides: Partial<VotingClusterOptions> = {}) {
    this.groups = new SimulatedGroups(engine, seed, undefined, {
      keptRequestLimits: limits,
      electionTimeoutMs: 500,
      ...overrides,
    });
  }

  get nowMs() {
    return Math.floor(epochMs + this.groups.control.simulation.time.nowMs);
  }

  /** A name for a call that begins now, by a clock with this error. */
  name(id: string, errorMs = 0) {
    return requestName(id, this.nowMs + errorMs);
  }

  /** Begins an attempt, without simulating. Resolves with "ok" or the reason of the refusal. */
  send(key: string, requestId: string, cluster = this.groups.root, at?: Machine): Promise<string> {
    const process = this.groups.control.simulation.newProcess(`client-${(this.#others += 1)}`);
    const ends = cluster.clientEnds(process.name, process, this.#others);
    const transport = new ApiTransport({
      ...ends.find(({ to }) => at === undefined || to === at.host)!,
      withStart: undefined,
    });
    const call = transport.unary(keyValues.append)(
      { key, value: 'x', session: undefined },
      { timeoutMs: 20_000, requestId },
    );
    return call.then(
      () => 'ok',
      (error: unknown) => toCallError(error).reason,
    );
  }

  async append(key: string, requestId: string, cluster = this.groups.root, at?: Machine): Promise<string> {
    const { control } = this.groups;
    const outcome = await control.run(this.send(key, requestId, cluster, at));
    if (outcome !== 'NOT_PROPOSED') return outcome;
    await control.pass(100);
    return this.append(key, requestId, cluster, at);
  }

  async fill(key: string, count: number) {
    for (let index = 0; index < count; index += 1)
      expect(await this.appendPatiently(key, this.name(`other-${this.#others}`))).to.equal('ok');
  }

  /** Waits for room in the table, as clients do. */
  async appendPatiently(key: string, requestId: string): Promise<string> {
    for (let waitedMs = 0; ; waitedMs += 100) {
      const outcome = await this.append(key, requestId);
      if (outcome !== 'QUEUE_FULL' || waitedMs > 4 * limits.aheadMs) return outcome;
      await this.groups.control.pass(100);
    }
  }

  async valueOf(key: string, cluster = this.groups.root) {
    return (await this.groups.call(cluster, keyValues.get, { key })).value;
  }

  async join(): Promise<VotingCluster> {
    const { groups } = this;
    const { root } = groups;
    const two = await groups.add('two');
    await groups.call(root, shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
    await groups.call(root, shards.balance, { isOn: false });
    await groups.call(root, shards.join, { peerAddresses: [two.machines[0]!.host] });
    return two;
  }

  async moveTo(group: number) {
    const { groups } = this;
    await groups.call(groups.root, shards.move, {
      prefix: Buffer.from('t/a/'),
      action: { $case: 'group', value: group },
    });
    await groups.control.until(() => mapOf(groups.latest(groups.root).group.sharding).moves.length === 0);
  }
}
