// Operators turn machines off as soon as a command returns. This one drains and removes a group, and cuts its power in the event in
// which the last response of `synod group drain` or of `synod group remove` arrives. The removal must then complete, and every key
// must be readable at every other group, without it.

import { KVServiceService as keyValues } from '../../../gen/synod/kv/v1/kv.js';
import { ShardServiceService as service } from '../../../gen/synod/shard/v1/shard.js';
import type { Stub } from '../../api/table.js';
import { itemAt } from '../../check/linearizable/arrays.js';
import { CallError } from '../../rpc/call-error.js';
import type { Random } from '../../runtime/random.js';
import { groupOf, rootGroup } from '../../state/shards/map.js';
import { ApiTransport } from '../clusters/api-transport.js';
import type { VotingCluster } from '../clusters/voting-cluster.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';

export interface RemovalOptions {
  readonly simulation: Simulation;
  readonly groups: readonly VotingCluster[];
  readonly keys: readonly string[];
  readonly process: SimulatedProcess;
}

const callOptions = { timeoutMs: 1500 };
const pauseMs = 50;
/** A clerk's write whose response was lost needs the group to which it was sent, so that runs once more for this long. */
const retriesMs = 10_000;

export function drawRemoval(options: RemovalOptions): Removal | undefined {
  const random = options.simulation.randomFor('removal of a group');
  return random.below(3) === 0 ? new Removal(options, random) : undefined;
}

export class Removal {
  readonly group: number;
  /** What it still waits for; undefined before it begins, and after it ends. */
  unfinished: string | undefined;
  readonly #killsAfterDrain: boolean;
  #dueMs: number;
  #isHealed = false;

  constructor(
    private readonly options: RemovalOptions,
    private readonly random: Random,
  ) {
    this.group = 2 + random.below(options.groups.length - 1);
    this.#killsAfterDrain = random.below(2) === 0;
    this.#dueMs = random.between(3000, 8000);
  }

  onHealed(): void {
    this.#isHealed = true;
  }

  /** Resolves when the group is off. The operator does nothing else until then, because a drain waits for all moves. */
  async runIfDue(): Promise<void> {
    const { group, options } = this;
    if (options.simulation.time.nowMs < this.#dueMs) return;
    this.#dueMs = Infinity;
    await this.#until(`group ${group} has not been drained`, async () => {
      // A repetition also resumes the moves that were given up.
      await this.#call(service.leave, { groups: [group] });
      return this.#killsAfterDrain ? this.#isDrained() : this.#remove();
    });
    this.#turnOff();
    options.simulation.counters.add('shards: groups killed at a response');
    void this.#check();
  }

  async #check(): Promise<void> {
    const { group, options } = this;
    await this.#until(`group ${group} cannot be removed while it is off`, () => this.#remove());
    await this.#until('the faults have not ended', () => Promise.resolve(this.#isHealed));
    for (let at = rootGroup; at <= options.groups.length; at += 1)
      for (const key of at === group ? [] : options.keys)
        await this.#until(
          `group ${at} cannot read ${key} without the removed group ${group}`,
          async () => (await this.#call(keyValues.get, { key }, at)) !== undefined,
        );
    this.unfinished = `the removed group ${group} still runs`;
    for (const machine of this.#cluster(group).machines) machine.retiredReason = undefined;
    await options.process.clock.sleep(retriesMs);
    this.#turnOff();
    this.unfinished = undefined;
  }

  #turnOff(): void {
    for (const machine of this.#cluster(this.group).machines) {
      machine.retiredReason = 'its group is removed';
      machine.endProcess('power');
    }
  }

  /** The condition for which `synod group drain` waits. */
  async #isDrained(): Promise<boolean> {
    const map = await this.#call(service.query, {});
    return (
      map !== undefined &&
      groupOf(map, this.group)?.isDraining === true &&
      !map.shards.some(({ group, isMoving }) => group === this.group || isMoving)
    );
  }

  async #remove(): Promise<boolean> {
    if ((await this.#call(service.remove, { group: this.group })) !== undefined) return true;
    // The response to an earlier attempt can have been lost.
    const map = await this.#call(service.query, {});
    return map !== undefined && groupOf(map, this.group) === undefined;
  }

  async #until(unfinished: string, attempt: () => Promise<boolean>): Promise<void> {
    this.unfinished = unfinished;
    while (!(await attempt())) await this.options.process.clock.sleep(pauseMs);
  }

  /** Resolves with undefined if the call fails. */
  async #call<Request, Response>(
    stub: Stub<Request, Response>,
    request: Request,
    at = 1 + this.random.below(this.options.groups.length),
  ): Promise<Response | undefined> {
    const { process } = this.options;
    const ends = this.#cluster(at).clientEnds(process.name, process, 0);
    const transport = new ApiTransport(itemAt(ends, this.random.below(ends.length)));
    try {
      return await transport.unary(stub)(request, callOptions);
    } catch (error) {
      if (error instanceof CallError) return undefined;
      throw error;
    }
  }

  #cluster(group: number): VotingCluster {
    return itemAt(this.options.groups, group - 1);
  }
}
