import { Metadata, type ClientDuplexStream, type ServiceError } from '@grpc/grpc-js';
import { expect } from 'chai';
import {
  KVServiceService as definition,
  type GetRequest,
  type GetResponse,
  type PipelineRequest,
  type PipelineResponse,
} from '../../gen/synod/kv/v1/kv.js';
import { CallError } from '../../src/rpc/call-error.js';
import { unaryCall } from '../../src/rpc/channel.js';
import { serveUnary, type CallContext, type StreamHandler } from '../../src/rpc/handlers.js';
import { fromServiceError } from '../../src/rpc/status.js';
import type { CancelSignal } from '../../src/runtime/cancellation.js';
import { turns } from '../support/fake-clock.js';
import { untilTrue } from '../support/peer-streams.js';
import { rawMethod } from '../support/raw-method.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';
import { serve, type Served } from '../support/served.js';
import { serveStream } from '../support/serve-stream.js';

const timeoutMs = hangLimitMs;

type Get = (request: GetRequest, context: CallContext) => Promise<GetResponse>;
type Open = (send: (reply: PipelineResponse) => void, context: CallContext) => StreamHandler<PipelineRequest>;

const frameOf = (clientId: number): PipelineRequest => ({ clientId, acknowledgedThrough: 0, operations: [] });
const replyOf = (tag: number): PipelineResponse => ({
  results: [{ tag, result: undefined }],
  leader: '',
  members: 0,
});
const tagsOf = (replies: readonly PipelineResponse[]) =>
  replies.flatMap(({ results }) => results.map(({ tag }) => tag));

describe('gRPC handlers', () => {
  let served: Served;
  let handleGet: Get;
  let open: Open;
  let malformed: string[];
  let failed: unknown[];

  before(async () => {
    const hooks = {
      onMalformed: (problem: string) => malformed.push(problem),
      onFailure: (error: unknown) => failed.push(error),
    };
    served = await serve((server) => {
      serveUnary(server, definition.get, (request, context) => handleGet(request, context), hooks);
      serveStream(server, definition.pipeline, (send, context) => open(send, context), hooks);
    });
  });

  beforeEach(() => {
    malformed = [];
    failed = [];
  });

  after(() => served.close());

  describe('of a unary method', () => {
    const get = (key: string, signal?: AbortSignal) =>
      unaryCall(served.channel, definition.get)({ key }, { timeoutMs, ...(signal && { signal }) });
    const getRaw = (bytes: readonly number[]) =>
      unaryCall(served.channel, rawMethod(definition.get.path))(Buffer.from(bytes), { timeoutMs });

    it('reply with the result of the handler', async () => {
      handleGet = ({ key }) => Promise.resolve({ value: `value of ${key}`, found: true });
      expect(await get('key')).to.deep.equal({ value: 'value of key', found: true });
    });

    it('fail with the code, reason and trailers of a CallError', async () => {
      handleGet = () =>
        Promise.reject(
          new CallError({
            code: 'RESOURCE_EXHAUSTED',
            reason: 'QUEUE_FULL',
            message: 'too much waits: größer als 64 MiB',
            retryAfterMs: 250,
            leader: '127.0.0.1:8002',
          }),
        );
      const error = await rejection(get('key'), CallError);
      expect(error).to.deep.include({
        code: 'RESOURCE_EXHAUSTED',
        reason: 'QUEUE_FULL',
        message: 'too much waits: größer als 64 MiB',
        retryAfterMs: 250,
        leader: '127.0.0.1:8002',
      });
      expect(failed).to.deep.equal([]);
    });

    it('fail with INTERNAL on any other error and report the error', async () => {
      const cause = new TypeError('oops');
      handleGet = () => Promise.reject(cause);
      const error = await rejection(get('key'), CallError);
      expect(error).to.deep.include({
        code: 'INTERNAL',
        reason: 'UNKNOWN',
        message: 'internal error: oops',
      });
      expect(failed).to.deep.equal([cause]);
    });

    it('refuse invalid UTF-8 without calling the handler', async () => {
      let called = false;
      handleGet = () => {
        called = true;
        return Promise.resolve({ value: '', found: true });
      };
      const error = await rejection(getRaw([0x0a, 2, 0xc0, 0x80]), CallError);
      expect(error).to.deep.include({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST' });
      expect(malformed).to.have.length(1);
      expect(called).to.equal(false);
    });

    it('refuse a truncated request without calling the handler', async () => {
      let called = false;
      handleGet = () => {
        called = true;
        return Promise.resolve({ value: '', found: true });
      };
      const error = await rejection(getRaw([0x0a, 5, 0x6b]), CallError);
      expect(error).to.deep.include({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST' });
      expect(malformed).to.have.length(1);
      expect(called).to.equal(false);
    });

    it('fail with UNIMPLEMENTED for an unknown method', async () => {
      const call = unaryCall(served.channel, rawMethod('/synod.kv.v1.KVService/Nothing'));
      const error = await rejection(call(Buffer.alloc(0), { timeoutMs }), CallError);
      expect(error).to.deep.include({ code: 'UNIMPLEMENTED', reason: 'UNKNOWN' });
    });

    it('abort the handler when the client cancels', async () => {
      let aborted = false;
      handleGet = (_request, { signal }) =>
        new Promise((resolve) => {
          signal.addEventListener('abort', () => {
            aborted = true;
            resolve({ value: '', found: false });
          });
          abort.abort();
        });
      const abort = new AbortController();
      const error = await rejection(get('key', abort.signal), CallError);
      expect(error.code).to.equal('CANCELLED');
      await untilTrue('the expected state', () => aborted);
    });

    it('abort the handler when the deadline passes', async () => {
      const signals: CancelSignal[] = [];
      handleGet = (_request, { signal }) => {
        signals.push(signal);
        return new Promise(() => undefined);
      };
      // A call whose deadline passes before it is sent reaches no handler.
      for (let limitMs = 50; signals.length === 0 && limitMs < hangLimitMs; limitMs *= 2) {
        const call = unaryCall(served.channel, definition.get)({ key: 'key' }, { timeoutMs: limitMs });
        expect((await rejection(call, CallError)).code).to.equal('DEADLINE_EXCEEDED');
      }
      await untilTrue('the handler is aborted', () => signals[0]?.aborted === true);
    });

    it('receive no request whose signal has already aborted', async () => {
      let called = false;
      handleGet = () => {
        called = true;
        return Promise.resolve({ value: '', found: false });
      };
      expect((await rejection(get('key', AbortSignal.abort()), CallError)).code).to.equal('CANCELLED');
      await turns();
      expect(called).to.equal(false);
    });
  });

  describe('of a bidirectional method', () => {
    interface Outcome {
      readonly replies: PipelineResponse[];
      readonly error: CallError | undefined;
    }

    const method = definition.pipeline;
    const dial = (): ClientDuplexStream<PipelineRequest, PipelineResponse> =>
      served.channel.makeBidiStreamRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        new Metadata(),
        { deadline: Date.now() + timeoutMs },
      );
    const outcomeOf = <Request>(stream: ClientDuplexStream<Request, PipelineResponse>) =>
      new Promise<Outcome>((resolve) => {
        const replies: PipelineResponse[] = [];
        stream.on('data', (reply: PipelineResponse) => replies.push(reply));
        stream.on('error', (error: ServiceError) => resolve({ replies, error: fromServiceError(error) }));
        stream.on('end', () => setImmediate(() => resolve({ replies, error: undefined })));
      });

    it('receive messages in order and send all replies before the end', async () => {
      const taken: number[] = [];
      open = (send) => ({
        onMessage: ({ clientId }) => taken.push(clientId),
        onHalfClose: () => {
          for (const tag of taken) send(replyOf(tag));
          return turns().then(() => send(replyOf(99)));
        },
      });
      const stream = dial();
      for (const clientId of [1, 2, 3]) stream.write(frameOf(clientId));
      stream.end();
      const { replies, error } = await outcomeOf(stream);
      expect(error).to.equal(undefined);
      expect(tagsOf(replies)).to.deep.equal([1, 2, 3, 99]);
    });

    it('end the stream with the code and reason of a CallError', async () => {
      const taken: number[] = [];
      open = (send) => ({
        onMessage: ({ clientId }) => {
          taken.push(clientId);
          if (clientId === 2) {
            throw new CallError({
              code: 'INVALID_ARGUMENT',
              reason: 'BAD_REQUEST',
              message: 'tag used twice',
            });
          }
          send(replyOf(clientId));
        },
        onHalfClose: () => Promise.resolve(),
      });
      const stream = dial();
      for (const clientId of [1, 2, 3]) stream.write(frameOf(clientId));
      const { error } = await outcomeOf(stream);
      expect(error).to.deep.include({
        code: 'INVALID_ARGUMENT',
        reason: 'BAD_REQUEST',
        message: 'tag used twice',
      });
      expect(taken).to.deep.equal([1, 2]);
    });

    it('ends with INTERNAL if the handler fails in a way it does not name, and reports it', async () => {
      const cause = new TypeError('oops');
      open = () => ({ onMessage: () => undefined, onHalfClose: () => Promise.reject(cause) });
      const stream = dial();
      stream.end();
      const { error } = await outcomeOf(stream);
      expect(error).to.deep.include({ code: 'INTERNAL', message: 'internal error: oops' });
      expect(failed).to.deep.equal([cause]);
    });

    it('end the stream at a message that does not decode', async () => {
      const taken: unknown[] = [];
      open = () => ({ onMessage: (frame) => taken.push(frame), onHalfClose: () => Promise.resolve() });
      const stream = served.channel.makeBidiStreamRequest(
        method.path,
        (bytes: Buffer) => bytes,
        method.responseDeserialize,
        new Metadata(),
        { deadline: Date.now() + timeoutMs },
      );
      stream.write(Buffer.from([0x1a, 0xff]));
      const { error } = await outcomeOf(stream);
      expect(error).to.deep.include({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST' });
      expect(taken).to.deep.equal([]);
      expect(malformed).to.have.length(1);
    });

    it('stop sending and notify the handler when the client disconnects', async () => {
      let signal: CancelSignal | undefined;
      let late: (() => void) | undefined;
      open = (send, context) => {
        signal = context.signal;
        late = () => send(replyOf(1));
        return { onMessage: () => undefined, onHalfClose: () => Promise.resolve() };
      };
      const stream = dial();
      stream.write(frameOf(1));
      const outcome = outcomeOf(stream);
      await untilTrue('the expected state', () => signal !== undefined);
      stream.cancel();
      expect((await outcome).error?.code).to.equal('CANCELLED');
      await untilTrue('the expected state', () => signal?.aborted === true);
      expect(() => late?.()).to.not.throw();
    });
  });
});
