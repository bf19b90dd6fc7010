import type { MethodDefinition } from '@grpc/grpc-js';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ShardServiceService as service, type LocateResponse } from '../../../gen/synod/shard/v1/shard.js';
import { errorMessage } from '../../runtime/errors.js';
import { peerAddressOf, peerPortOffset } from '../../server/addresses.js';
import type { ClientFlags } from '../client.js';
import { loopbackAddresses } from '../flags.js';
import { NoResponse } from '../member/calls.js';
import { replicaLine } from '../serve/startup-lines.js';
import { call, refused } from '../shards/calls.js';
import { untilSpread } from '../shards/waiting.js';
import type { Terminal } from '../terminal.js';
import { StartInterrupted, type DevCluster } from './cluster.js';
import { listDirectory } from './directory.js';
import { votingPlan, type DevPlan, type VotingPlanOptions } from './plan.js';

/** They make ten shards. */
const borders = ['c', 'e', 'g', 'j', 'm', 'p', 'r', 't', 'w'];

/** The number of groups that earlier runs have left. They always start, because they may hold keys. */
export async function existingGroups(directory: string | undefined): Promise<number> {
  const names = directory === undefined ? [] : await listDirectory(directory);
  return Math.max(1, ...names.map((name) => Number(/^group-([2-9])$/.exec(name)?.[1] ?? 1)));
}

/** The ports of the page and the peers follow. */
export const groupPortLimit = 45;
const groupLimit = 9;

/** The plans of all groups that can follow the first one. Spares would use the same ports. */
export function furtherGroups(first: VotingPlanOptions, port: number): DevPlan[] {
  const {
    clusterId,
    dataDirectory,
    spares = [],
    addresses: { length },
  } = first;
  const ports = Math.min(groupPortLimit, 65_536 - peerPortOffset - port);
  const count = spares.length > 0 ? 1 : Math.min(groupLimit, Math.floor(ports / length));
  return Array.from({ length: count - 1 }, (_, index) => {
    const group = index + 2;
    const own = {
      addresses: loopbackAddresses(port + (group - 1) * length, length),
      clusterId: `${clusterId}-${group}`,
      dataDirectory: dataDirectory && join(dataDirectory, `group-${group}`),
    };
    return votingPlan({ ...first, ...own, rebuild: undefined });
  });
}

/** Until then, a further cluster is a store of its own, and counts itself as the first group. */
export const hasJoined = ({ group }: LocateResponse): boolean => group > 1;

/** Longer than an election, and shorter than the page waits. */
const outageCheckMs = 3000;

/** The groups of `dev` after the first one. All methods throw `CommandFailure`. */
export class DevGroups {
  readonly clusters: DevCluster[] = [];
  readonly #flags: ClientFlags;
  /** The clusters that no earlier run has left. */
  readonly #newPlans = new Set<DevPlan>();
  #isAdding = false;

  constructor(
    first: DevPlan,
    private readonly plans: readonly DevPlan[],
    private readonly supervised: (plan: DevPlan, label: string) => DevCluster,
    private readonly terminal: Terminal,
  ) {
    this.#flags = {
      ...first.credentials.tls,
      endpoints: first.addresses,
      timeout: 20_000,
      logLevel: 'silent',
    };
  }

  /** Starts the groups that were asked for, and waits until they have their shards. @throws StartInterrupted */
  async start(count: number): Promise<void> {
    while (this.clusters.length < count) await this.#startNext();
    if (count === 0) return;
    try {
      if (await this.#join(this.plans.slice(0, count))) await untilSpread(this.#flags, this.terminal);
    } catch (error) {
      // With authentication enabled, the groups of an earlier run must still start.
      this.terminal.note(`no group was added: ${errorMessage(error)}`);
    }
  }

  /** Starts nothing during an outage of group 1, and outlasts one that begins later. */
  async add(): Promise<void> {
    if (this.#isAdding) throw refused('another group is starting');
    this.#isAdding = true;
    try {
      await call(service.query, {}, { ...this.#flags, timeout: outageCheckMs }, this.terminal);
      await this.#join([await this.#startNext()]);
    } finally {
      this.#isAdding = false;
    }
  }

  call<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response> {
    return call(method, request, this.#flags, this.terminal);
  }

  /** A call without a response may have taken effect, so it is repeated until there is one, or `dev` is stopped. */
  async #callUntilResponse<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response> {
    for (;;) {
      try {
        return await this.call(method, request);
      } catch (error) {
        if (!(error instanceof NoResponse)) throw error;
        this.terminal.note('group 1 does not respond; the new group joins when it does');
      }
    }
  }

  async #startNext(): Promise<DevPlan> {
    const { clusters, terminal } = this;
    const [plan, label] = [this.plans[clusters.length], `group ${clusters.length + 2} `];
    if (plan === undefined) throw refused('no ports are left for another group');
    if (terminal.interrupted.aborted) throw new StartInterrupted();
    if (plan.dataDirectory === undefined || !existsSync(plan.dataDirectory)) this.#newPlans.add(plan);
    const group = this.supervised(plan, label);
    clusters.push(group);
    await group.start().catch(async (error: unknown) => {
      await this.#removeLast(plan);
      throw error;
    });
    for (const { id, process } of group.replicas)
      if (process.running) terminal.out(label + replicaLine(id, process.pid, process.address));
    if (!(await group.waitUntilReady(terminal.interrupted))) throw new StartInterrupted();
    return plan;
  }

  /** Deletes a directory of this run too, because the next run would start its replicas again. */
  async #removeLast(plan: DevPlan): Promise<void> {
    await this.clusters.at(-1)?.stop();
    this.clusters.pop();
    if (this.#newPlans.delete(plan) && plan.dataDirectory !== undefined)
      await rm(plan.dataDirectory, { recursive: true, force: true });
  }

  /** Adds those of the last started clusters that are no groups yet, and returns whether there were any. A refusal removes the new ones. */
  async #join(plans: readonly DevPlan[]): Promise<boolean> {
    try {
      return await this.#enrol(plans);
    } catch (error) {
      for (const plan of plans.toReversed()) {
        // A cluster that does not respond may hold keys of the store.
        if (!this.#newPlans.has(plan) || (await this.#hasJoined(plan).catch(() => true))) break;
        await this.#removeLast(plan);
      }
      throw error;
    }
  }

  /** A cluster without a map first gets units and shards. */
  async #enrol(plans: readonly DevPlan[]): Promise<boolean> {
    if ((await this.#callUntilResponse(service.query, {})).version === 0) {
      await this.#callUntilResponse(service.allow, { prefix: Buffer.alloc(0), depth: 1 });
      await this.#callUntilResponse(service.split, { keys: borders.map((key) => Buffer.from(key)) });
    }
    const peerAddresses: string[] = [];
    for (const plan of plans)
      if (!(await this.#hasJoined(plan)))
        peerAddresses.push(...plan.addresses.slice(0, 1).map(peerAddressOf));
    if (peerAddresses.length > 0) await this.#callUntilResponse(service.join, { peerAddresses });
    return peerAddresses.length > 0;
  }

  async #hasJoined({ addresses: endpoints }: DevPlan): Promise<boolean> {
    const flags = { ...this.#flags, endpoints };
    return hasJoined(await call(service.locate, { key: Buffer.alloc(0) }, flags, this.terminal));
  }
}
