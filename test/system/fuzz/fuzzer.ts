import type { DescMethod } from '@bufbuild/protobuf';
import type { Client, StatusObject } from '@grpc/grpc-js';
import type { GetStatusResponse } from '../../../gen/synod/inspect/v1/inspect.js';
import type { AnyEngineName } from '../../../src/replica/engine/engine.js';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { FuzzedCluster, type Target } from './cluster.js';
import { pairAwayFromLeader, type Facts } from './facts.js';
import { MessageWriter } from './messages.js';
import { isPeerService, methodsFor, pathOf } from './services.js';

export interface FuzzOptions {
  readonly engine: AnyEngineName;
  readonly seed: number;
  /** Number of messages. */
  readonly count: number;
  /** Called after each check of the cluster. */
  readonly onProgress: (progress: Progress) => void;
}

export interface Progress {
  readonly sent: number;
  /** Number of calls by their status code. */
  readonly codes: ReadonlyMap<number, number>;
  /** Peer messages that the replicas have refused as garbled. */
  readonly refused: number;
}

/** One call: to a service, with messages. */
interface FuzzedCall {
  readonly method: DescMethod;
  readonly channel: Client;
  readonly messages: readonly Uint8Array[];
  readonly isCancelled: boolean;
}

const messagesPerCheck = 2000;
const concurrentCalls = 32;
const callTimeoutMs = 1000;
/** Earlier calls that are sent again. */
const rememberedCalls = 200;

const identity = (bytes: Buffer): Buffer => bytes;

/** Sends the messages of a call and half-closes it. Resolves with the status code. */
function send({ method, channel, messages, isCancelled }: FuzzedCall): Promise<number> {
  return new Promise((resolve) => {
    const deadline = Date.now() + callTimeoutMs;
    const call = channel.makeBidiStreamRequest(pathOf(method), identity, identity, { deadline });
    // A watch never ends by itself.
    call.on('data', () => method.name === 'Watch' && call.cancel());
    call.on('error', () => undefined);
    call.on('status', ({ code }: StatusObject) => resolve(code));
    for (const message of messages) call.write(Buffer.from(message));
    if (isCancelled) call.cancel();
    else call.end();
  });
}

/** Draws calls from a seed. */
class CallGenerator {
  readonly #random: Random;
  readonly #sent: FuzzedCall[] = [];

  constructor(
    seed: number,
    private readonly methods: readonly DescMethod[],
    private readonly cluster: FuzzedCluster,
  ) {
    this.#random = seededRandom(seed);
  }

  next(statuses: readonly GetStatusResponse[]): FuzzedCall {
    const repeated = this.#random.below(10) === 0 ? this.#pick(this.#sent) : undefined;
    const call = repeated ?? this.#newCall(statuses);
    if (this.#sent.length < rememberedCalls) this.#sent.push(call);
    else this.#sent[this.#random.below(rememberedCalls)] = call;
    return call;
  }

  #newCall(statuses: readonly GetStatusResponse[]): FuzzedCall {
    const method = this.#pick(this.methods);
    if (method === undefined) throw new RangeError('there are no methods');
    const isPeer = this.#random.below(3) > 0;
    const facts = this.#facts(method, statuses);
    const { targets } = this.cluster;
    const receiver = isPeer ? targets.find(({ id }) => id === facts?.to.replicaId) : undefined;
    const target = receiver ?? this.#pick(targets);
    if (target === undefined) throw new RangeError('there are no replicas');
    const writer = new MessageWriter(this.#random, isPeer ? facts : undefined);
    const isStream = method.methodKind === 'bidi_streaming' || method.methodKind === 'client_streaming';
    const count = isStream ? 1 + this.#random.below(4) : this.#random.below(50) === 0 ? 2 : 1;
    return {
      method,
      channel: this.#channel(method, target),
      messages: Array.from({ length: count }, () => writer.message(method.input)),
      isCancelled: this.#random.below(50) === 0,
    };
  }

  #channel({ parent }: DescMethod, { clientChannel, peerChannel }: Target): Client {
    const { viewServiceChannel, engine } = this.cluster;
    if (parent.typeName === 'synod.view.v1.ViewService') return viewServiceChannel ?? clientChannel;
    // One of 16 calls goes to the address that does not offer the service.
    const isForPeers = isPeerService(engine, parent) !== (this.#random.below(16) === 0);
    return isForPeers ? peerChannel : clientChannel;
  }

  #facts(method: DescMethod, statuses: readonly GetStatusResponse[]): Facts | undefined {
    const isStream = method.methodKind === 'bidi_streaming';
    const pair = isStream ? pairAwayFromLeader(statuses) : undefined;
    const to = pair?.to ?? this.#pick(statuses);
    const from = pair?.from ?? this.#pick(statuses.filter((status) => status !== to));
    return from === undefined || to === undefined ? undefined : { statuses, from, to };
  }

  #pick<Value>(values: readonly Value[]): Value | undefined {
    return values[this.#random.below(Math.max(1, values.length))];
  }
}

/**
 * Sends random messages to every service of a cluster, as a stranger and in the name of its replicas.
 * @throws Error if a replica dies, hangs or differs from the others, or if a known key changes
 */
export async function fuzzCluster({ engine, seed, count, onProgress }: FuzzOptions): Promise<void> {
  const cluster = await FuzzedCluster.start(engine);
  try {
    const generator = new CallGenerator(seed, await methodsFor(engine), cluster);
    const codes = new Map<number, number>();
    await cluster.check();
    for (let sent = 0; sent < count;) {
      const statuses = await Promise.all(cluster.targets.map((target) => cluster.status(target)));
      const end = Math.min(count, sent + messagesPerCheck);
      const work = async () => {
        while (sent < end) {
          const call = generator.next(statuses);
          sent += call.messages.length;
          const code = await send(call);
          codes.set(code, (codes.get(code) ?? 0) + 1);
        }
      };
      await Promise.all(Array.from({ length: concurrentCalls }, work));
      await cluster.check();
      const after = await Promise.all(cluster.targets.map((target) => cluster.status(target)));
      const refused = after.reduce((sum, { refusals }) => sum + (refusals?.garbled ?? 0), 0);
      onProgress({ sent, codes, refused });
    }
  } finally {
    await cluster.close();
  }
}
