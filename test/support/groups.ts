import type { MethodDefinition } from '@grpc/grpc-js';
import { expect } from 'chai';
import { join } from 'node:path';
import { ExchangeRequest, ExchangeResponse, GroupServiceService } from '../../gen/synod/group/v1/group.js';
import { ShardServiceService as shards } from '../../gen/synod/shard/v1/shard.js';
import type { MethodHandler, ServerCall, StreamReceiver } from '../../src/grpc-server/call.js';
import {
  Clerk,
  startReplica,
  type ClientCredentials,
  type RunningReplica,
  type StartReplicaOptions,
} from '../../src/index.js';
import { parseAddress } from '../../src/rpc/address.js';
import type { CallError } from '../../src/rpc/call-error.js';
import { unaryCall } from '../../src/rpc/channel.js';
import { openClientChannel } from '../../src/rpc/client-channel.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { untilAllServe } from './all-serve.js';
import { freePorts } from './free-ports.js';
import { hangLimitMs } from './run-settings.js';
import { until } from './until.js';
import { breakCall, overriding } from './wrapped-call.js';

export { shards };

export interface GroupsOptions {
  readonly groups: number;
  readonly replicas?: number;
  readonly prepare?: (directory: string) => Promise<void>;
  readonly optionsOf?: (group: number) => Partial<StartReplicaOptions>;
}

const numberOf = (clusterId: string) => Number(clusterId.slice('group-'.length));

/** Clusters with disks in this process. Those that join in order get their numbers as groups. */
export class Groups {
  credentials: ClientCredentials = {};
  /** Whether a frame between two groups breaks its stream. */
  isLost: (from: number, to: number, frame?: ExchangeRequest) => boolean = () => false;
  /** The number of streams that `isLost` has broken. */
  brokenStreams = 0;
  /** The length of all responses between groups. */
  responseBytes = 0;
  /** Called when a replica has applied a command that it has proposed, with a name such as `shard-freeze`. */
  onStep: (group: number, step: string) => void = () => undefined;
  readonly #running = new Map<string, RunningReplica>();
  readonly #closers: (() => unknown)[] = [];

  private constructor(
    readonly directory: string,
    private readonly addresses: string[][],
    private readonly options: GroupsOptions,
  ) {}

  static async with(options: GroupsOptions, body: (groups: Groups) => Promise<void>) {
    const directory = await temporaryDirectory();
    const ports = await Promise.all(
      Array.from({ length: options.groups }, () => freePorts(options.replicas ?? 1)),
    );
    const groups = new Groups(
      directory.path,
      ports.map((own) => own.map((port) => `127.0.0.1:${port}`)),
      options,
    );
    try {
      await options.prepare?.(directory.path);
      await Promise.all(groups.numbers.map((group) => groups.start(group)));
      await body(groups);
    } finally {
      await Promise.all(groups.#closers.map((close) => Promise.resolve(close())));
      await Promise.all(groups.numbers.map((group) => groups.stop(group)));
      await directory.remove();
    }
  }

  get numbers() {
    return this.addresses.map((_, index) => index + 1);
  }

  endpoints(group: number) {
    return this.addresses[group - 1]!;
  }

  replicas(group: number) {
    return this.endpoints(group).flatMap((address) => this.#running.get(address) ?? []);
  }

  /** Starts those of the replicas that are down. */
  async start(group: number) {
    const endpoints = this.endpoints(group);
    const peers = endpoints.map((address, index) => ({ id: index + 1, address: peerAddressOf(address) }));
    for (const [index, listen] of endpoints.entries()) {
      if (this.#running.has(listen)) continue;
      const options = this.options.optionsOf?.(group);
      const replica = await startReplica({
        ...{
          id: index + 1,
          peers,
          listen,
          clusterId: `group-${group}`,
          segmentBytes: 256 * 1024,
          logLimitSlots: 200,
        },
        dataDirectory: join(this.directory, `${group}-${index + 1}`),
        trace: (step) => step.startsWith('shard-') && this.onStep(group, step),
        ...options,
        injectFault: (path) => {
          const fault = options?.injectFault?.(path);
          return path === GroupServiceService.exchange.path ? { ...fault, wrap: this.#withLosses } : fault;
        },
      });
      this.#running.set(listen, replica);
    }
    await untilAllServe(this.replicas(group));
  }

  async stop(group: number, replicas = this.replicas(group)) {
    for (const { address } of replicas) this.#running.delete(address);
    await Promise.all(replicas.map((replica) => replica.close()));
  }

  /** Returns its argument, and closes it at the end. */
  owned<Closable extends { close(): unknown }>(closable: Closable) {
    this.#closers.push(() => closable.close());
    return closable;
  }

  clerk(group = 1, credentials = this.credentials) {
    return this.owned(
      new Clerk({ endpoints: this.endpoints(group), timeoutMs: hangLimitMs, ...credentials }),
    );
  }

  /** Calls a method that is safe to repeat, until the group has a leader. */
  call<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: NoInfer<Request>,
    address?: string,
  ) {
    return until(method.path, hangLimitMs, async () => {
      const channel = openClientChannel(
        parseAddress(address ?? this.replicas(1)[0]?.address ?? this.endpoints(1)[0]!),
        this.credentials,
      );
      try {
        return await unaryCall(channel, method)(request, { timeoutMs: hangLimitMs });
      } catch (error) {
        if ((error as CallError).code === 'UNAVAILABLE') return undefined;
        throw error;
      } finally {
        channel.close();
      }
    });
  }

  query(version?: number) {
    return this.call(shards.query, { version });
  }

  async join(...groups: number[]) {
    return (
      await this.call(shards.join, {
        peerAddresses: groups.map((group) => this.replicas(group)[0]!.peerAddress),
      })
    ).groups;
  }

  leave(...groups: number[]) {
    return this.call(shards.leave, { groups });
  }

  allow(prefix: string, depth = 1) {
    return this.call(shards.allow, { prefix: Buffer.from(prefix), depth });
  }

  split(...keys: string[]) {
    return this.call(shards.split, { keys: keys.map((key) => Buffer.from(key)) });
  }

  beginMove(prefix: string, group: number) {
    return this.call(shards.move, { prefix: Buffer.from(prefix), action: { $case: 'group', value: group } });
  }

  async move(prefix: string, group: number) {
    await this.beginMove(prefix, group);
    await this.settled();
    expect(await this.ownerOf(prefix)).to.equal(group);
  }

  async ownerOf(key: string) {
    return (await this.query()).shards.findLast(({ start }) => start.toString() <= key)!.group;
  }

  /** Returns the map when no move is left. */
  settled() {
    return until('the moves complete', hangLimitMs, async () => {
      const map = await this.query();
      return map.shards.some(({ group, target, isMoving }) => isMoving || group !== target) ? undefined : map;
    });
  }

  /** Waits until each replica stores as many keys as given for its group. */
  async expectKeyCounts(counts: readonly number[]) {
    const isStored = (count: number, index: number) =>
      this.replicas(index + 1).every((replica) => replica.status().keyCount === count);
    await until(
      `the groups store ${counts.join(', ')} keys`,
      hangLimitMs,
      () => counts.every(isStored) || undefined,
    );
  }

  readonly #withLosses = (handler: MethodHandler): MethodHandler =>
    handler.request === 'stream' ? { ...handler, open: (call) => this.#accept(call, handler.open) } : handler;

  #accept(call: ServerCall, open: (call: ServerCall) => StreamReceiver): StreamReceiver {
    let from = 0;
    let to = 0;
    let isBroken = false;
    const passes = (isLost: () => boolean): boolean => {
      if (!isBroken && to > 0 && isLost()) {
        isBroken = true;
        this.brokenStreams += 1;
        breakCall(call, 'lost');
      }
      return !isBroken;
    };
    const send: ServerCall['send'] = (frame, onSent) => {
      const results = to > 0 ? ExchangeResponse.decode(frame).results : [];
      for (const { response } of results) this.responseBytes += response.length;
      return passes(() => this.isLost(to, from)) ? call.send(frame, onSent) : true;
    };
    const receiver = open(overriding(call, { send }));
    return {
      onMessage: (bytes) => {
        const frame = ExchangeRequest.decode(bytes);
        from = numberOf(frame.sender);
        to = numberOf(frame.receiver);
        if (passes(() => this.isLost(from, to, frame))) receiver.onMessage(bytes);
      },
      onHalfClose: () => receiver.onHalfClose(),
    };
  }
}
