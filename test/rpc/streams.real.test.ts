import { Client, credentials } from '@grpc/grpc-js';
import { expect } from 'chai';
import { PeerServiceService as definition } from '../../gen/synod/peer/v1/peer.js';
import type { PullRequest, TransferChunk } from '../../src/replica/snapshots/transfer.js';
import { pullRequestCodec, transferChunkCodec } from '../../src/replica/snapshots/transfer-wire.js';
import type { Envelope } from '../../src/replicated-log/header.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { PeerRefusal, type PeerRegistry } from '../../src/replicated-log/peer-registry.js';
import { CallError } from '../../src/rpc/call-error.js';
import { streamCall } from '../../src/rpc/channel.js';
import { peerStream, servePeerStream } from '../../src/rpc/peer-method.js';
import type { CancelSignal } from '../../src/runtime/cancellation.js';
import { untilTrue } from '../support/peer-streams.js';
import { rawMethod } from '../support/raw-method.js';
import { registryOf } from '../support/registries.js';
import { rejection } from '../support/rejection.js';
import { serve, type Served } from '../support/served.js';

type Handle = (
  request: Envelope<PullRequest>,
  signal: CancelSignal,
) => AsyncIterable<Envelope<TransferChunk>>;

describe('peerStream and servePeerStream', () => {
  let served: Served;
  let handle: Handle;
  /** Registry of replica 2, the server. */
  let serving: PeerRegistry;
  /** Registry of replica 1, the client. */
  let asking: PeerRegistry;

  beforeEach(async () => {
    serving = registryOf(2, 3);
    asking = registryOf(1, 3);
    served = await serve((server) =>
      servePeerStream(
        server,
        serving,
        definition.pullSnapshot,
        pullRequestCodec,
        transferChunkCodec,
        (request, signal) => handle(request, signal),
      ),
    );
  });

  afterEach(() => served.close());

  const piece = (number: number, bytes = 10): Envelope<TransferChunk> =>
    serving.envelope(replicaId(1), {
      through: 7,
      chunk: { number, content: Buffer.alloc(bytes, number), crc: number, last: false },
    });

  const pull = (signal = new AbortController().signal) =>
    peerStream(
      asking,
      replicaId(2),
      served.channel,
      definition.pullSnapshot,
      pullRequestCodec,
      transferChunkCodec,
    )(asking.envelope(replicaId(2), { through: 3, firstChunk: 4 }), { signal });

  const collected = async (stream: AsyncIterable<Envelope<TransferChunk>>): Promise<number[]> => {
    const numbers: number[] = [];
    for await (const { body } of stream) numbers.push(body.chunk.number);
    return numbers;
  };

  const failing = (error: Error): Handle =>
    async function* () {
      yield await Promise.resolve(piece(0));
      throw error;
    };

  it('deliver the request and all replies with headers, in order', async () => {
    let asked: Envelope<PullRequest> | undefined;
    handle = async function* (request) {
      asked = request;
      for (let number = 0; number < 20; number += 1) yield await Promise.resolve(piece(number, 50_000));
    };
    const answers: Envelope<TransferChunk>[] = [];
    for await (const answer of pull()) answers.push(answer);
    expect(asked?.body).to.deep.equal({ through: 3, firstChunk: 4 });
    expect(asked?.header).to.deep.include({ from: 1, to: 2, incarnation: asking.incarnation });
    expect(answers.map(({ body }) => body.chunk.number)).to.deep.equal(
      Array.from({ length: 20 }, (_, n) => n),
    );
    expect(answers[19]?.header.from).to.equal(2);
    expect(Buffer.compare(answers[19]!.body.chunk.content, Buffer.alloc(50_000, 19))).to.equal(0);
  });

  it('end normally without a reply', async () => {
    handle = async function* () {
      await Promise.resolve();
    };
    expect(await collected(pull())).to.deep.equal([]);
  });

  it('request replies from the handler only as fast as the client reads', async () => {
    let made = 0;
    handle = async function* () {
      for (; made < 400; made += 1) yield await Promise.resolve(piece(made, 250_000));
    };
    const stream = pull()[Symbol.asyncIterator]();
    await stream.next();
    await new Promise((resolve) => setTimeout(resolve, 300));
    expect(made).to.be.below(100);
    await stream.return?.();
  });

  it('fail at the client with the refusal of the handler and record it', async () => {
    for (const [refusal, code, reason] of [
      ['closed', 'UNAVAILABLE', 'NOT_PROPOSED'],
      ['not-introduced', 'UNAVAILABLE', 'NOT_PROPOSED'],
      ['garbled', 'INVALID_ARGUMENT', 'BAD_REQUEST'],
      ['changed-incarnation', 'FAILED_PRECONDITION', 'CHANGED_INCARNATION'],
      ['wrong-cluster', 'FAILED_PRECONDITION', 'PEER_REFUSED'],
    ] as const) {
      asking = registryOf(1, 3);
      handle = failing(new PeerRefusal(refusal, `refused as ${refusal}`));
      const error = await rejection(collected(pull()), CallError);
      expect(error).to.deep.include({ code, reason, message: `refused as ${refusal}` });
      const isNoted = code === 'FAILED_PRECONDITION';
      expect(asking.peer(replicaId(2)).refusal).to.equal(
        isNoted ? `rejected by replica 2: refused as ${refusal}` : '',
      );
    }
  });

  it('deliver the replies before a failure', async () => {
    handle = failing(new Error('oops'));
    const numbers: number[] = [];
    const read = async () => {
      for await (const { body } of pull()) numbers.push(body.chunk.number);
    };
    expect((await rejection(read(), CallError)).code).to.equal('INTERNAL');
    expect(numbers).to.deep.equal([0]);
  });

  it('refuse and count an invalid request without calling the handler', async () => {
    handle = () => expect.fail('the handler was called');
    for (const bytes of [
      [0x0a, 5, 0x6b],
      [0x18, 1],
    ]) {
      const raw = streamCall(served.channel, rawMethod(definition.pullSnapshot.path));
      const read = async () => {
        for await (const _ of raw(Buffer.from(bytes), { signal: new AbortController().signal })) break;
      };
      expect((await rejection(read(), CallError)).code).to.equal('INVALID_ARGUMENT');
    }
    expect(serving.refusals.get('garbled')).to.equal(2);
  });

  for (const [how, leave] of [
    ['leaves the iteration', (): boolean => true],
    ['aborts its signal', (abort: AbortController): boolean => (abort.abort(), false)],
  ] as const) {
    it(`abort the handler when the client ${how}`, async () => {
      let given: CancelSignal | undefined;
      let hasEnded = false;
      handle = async function* (_request, signal) {
        given = signal;
        try {
          for (let number = 0; !signal.aborted; number += 1) {
            yield piece(number);
            await new Promise((resolve) => setTimeout(resolve, 5));
          }
        } finally {
          hasEnded = true;
        }
      };
      const abort = new AbortController();
      const read = async () => {
        for await (const { body } of pull(abort.signal)) if (body.chunk.number === 2 && leave(abort)) break;
      };
      await read().catch((error: unknown) => expect(error).to.be.instanceOf(CallError));
      await untilTrue('the expected state', () => given?.aborted === true && hasEnded);
    });
  }

  it('do not start if the signal has already aborted', async () => {
    let called = false;
    handle = async function* () {
      called = true;
      yield await Promise.resolve(piece(0));
    };
    expect((await rejection(collected(pull(AbortSignal.abort())), CallError)).code).to.equal('CANCELLED');
    expect(called).to.equal(false);
  });

  it('fail with UNAVAILABLE if the server is down', async () => {
    const channel = new Client('127.0.0.1:1', credentials.createInsecure());
    const call = streamCall(channel, definition.pullSnapshot);
    const message = pullRequestCodec.write(
      asking.envelope(replicaId(2), { through: undefined, firstChunk: 0 }),
    );
    const read = async () => {
      for await (const _ of call(message, { signal: new AbortController().signal })) break;
    };
    expect((await rejection(read(), CallError)).code).to.equal('UNAVAILABLE');
    channel.close();
  });
});
