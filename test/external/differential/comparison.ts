import { AssertionError } from 'chai';
import type { WatchRequest, WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { errorMessage } from '../../../src/runtime/errors.js';
import { range } from '../../api/etcd/etcd-client.js';
import { isLocal, send, show, type Call, type Exchange } from './calls.js';
import { omitLeases } from './known-differences.js';
import { memberCount, type Server } from './servers.js';
import { WatchStream, type Received } from './watch-stream.js';

const shownLimitCharacters = 20_000;

/** Sends each request to etcd and to Synod. Every method returns the response of etcd, and throws if that of Synod differs. */
export class Comparison {
  requestCount = 0;
  /** For each member, a stream to etcd and one to Synod. */
  readonly #streams: readonly (readonly [WatchStream, WatchStream])[];

  /** @param origin says how to repeat the run */
  constructor(
    private readonly etcd: Server,
    private readonly synod: Server,
    private readonly origin: string,
  ) {
    this.#streams = Array.from({ length: memberCount }, (_, member) => [
      new WatchStream(etcd.client(member)),
      new WatchStream(synod.client(member)),
    ]);
  }

  async call(member: number, call: Call): Promise<Exchange> {
    if (isLocal(call)) await this.#catchUp(member);
    const [expected, actual] = await Promise.all([
      send(this.etcd.client(member), call),
      send(this.synod.client(member), call),
    ]);
    omitLeases(actual);
    this.#compare(member, call, expected.response, actual.response);
    return expected;
  }

  /** @param startsCompacted as for `WatchStream.request` */
  watch(
    member: number,
    request: WatchRequest['requestUnion'],
    startsCompacted = false,
  ): Promise<WatchResponse[]> {
    return this.#onStreams(member, { watch: request }, (stream) => stream.request(request, startsCompacted));
  }

  barrier(member: number, revision: bigint): Promise<Received> {
    return this.#onStreams(member, { barrier: revision }, (stream) => stream.barrier(revision));
  }

  close(): void {
    for (const stream of this.#streams.flat()) stream.close();
  }

  async #onStreams<Response>(
    member: number,
    request: object,
    use: (stream: WatchStream) => Promise<Response>,
  ): Promise<Response> {
    await this.#catchUp(member);
    const [ofEtcd, ofSynod] = this.#streams[member]!;
    const [expected, actual] = await Promise.allSettled([use(ofEtcd), use(ofSynod)]);
    const shown = (result: PromiseSettledResult<Response>): Response | string =>
      result.status === 'fulfilled' ? result.value : errorMessage(result.reason);
    this.#compare(member, request, shown(expected), shown(actual));
    if (expected.status === 'rejected') throw expected.reason;
    return expected.value;
  }

  /** A linearizable read makes a member apply all earlier writes. */
  async #catchUp(member: number): Promise<void> {
    await this.synod.client(member).range(range('a'));
  }

  #compare(member: number, request: object, ofEtcd: unknown, ofSynod: unknown): void {
    this.requestCount += 1;
    const [expected, actual] = [show(ofEtcd), show(ofSynod)];
    if (expected === actual) return;
    const lines = [
      `request ${this.requestCount} of ${this.origin} has different responses at member ${member + 1}`,
      `request: ${show(request)}`,
      `etcd:    ${expected}`,
      `Synod:   ${actual}`,
    ];
    throw new AssertionError(lines.map((line) => line.slice(0, shownLimitCharacters)).join('\n'), {
      showDiff: true,
      expected: JSON.parse(expected) as unknown,
      actual: JSON.parse(actual) as unknown,
    });
  }
}
