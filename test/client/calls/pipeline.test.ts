import { expect } from 'chai';
import { Pipeline } from '../../../src/client/calls/pipeline.js';
import { clientId, type Operation, type Result, type Session } from '../../../src/state/operation.js';
import type { OperationFrame, ResultFrame } from '../../../src/state/codec/pipeline-frame.js';
import type { CallOptions, DuplexEvents } from '../../../src/rpc/call.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';
import { Watched } from '../clerk-fixture.js';
import { callError } from '../fake-store.js';

const timeoutMs = 1000;
const get = (key: string): Operation => ({ kind: 'get', key });
const put: Operation = { kind: 'put', key: 'k', value: 'v' };
const session = (sequence: number, acknowledgedThrough = 0, id = 1): Session => ({
  clientId: clientId(id),
  sequence,
  acknowledgedThrough,
});

/** The replica's end of one stream. */
interface FakeStream {
  readonly clusterId: string | undefined;
  readonly frames: OperationFrame[];
  readonly events: DuplexEvents<ResultFrame>;
  /** How the client ended the stream. */
  ended: 'open' | 'complete' | 'cancelled';
}

describe('the pipeline of a clerk', () => {
  let clock: FakeClock;
  let streams: FakeStream[];
  let pipeline: Pipeline;
  let hashes: number[];

  beforeEach(() => {
    clock = new FakeClock();
    streams = [];
    hashes = [];
    pipeline = new Pipeline(
      (clusterId) => (events) => {
        const stream: FakeStream = { clusterId, frames: [], events, ended: 'open' };
        streams.push(stream);
        return {
          send: (frame) => stream.frames.push(frame),
          pendingBytes: 0,
          end: (error) => (stream.ended = error === undefined ? 'complete' : 'cancelled'),
        };
      },
      clock,
      (hash) => hashes.push(hash),
    );
  });

  /** Runs the timers that are due, and all that follows from them. */
  const turn = async (ms = 0) => {
    clock.advance(ms);
    await turns();
  };
  const execute = (operation: Operation, owner?: Session, options: Partial<CallOptions> = {}) =>
    new Watched(pipeline.execute(operation, owner, { timeoutMs, ...options }));
  const answer = (stream: FakeStream, tag: number, outcome: Result | Error, leader?: string) =>
    stream.events.onMessage({ results: [{ tag, outcome }], leader, members: 0 });
  const found = (value: string): Result => ({ kind: 'get', value, found: true });

  /** Lets time pass without running timers, as in a process that is busy. */
  const stall = (ms: number) => {
    const now = clock.now.bind(clock);
    clock.now = () => now() + ms;
  };

  it('reads the results that have arrived during a stall before it times out', async () => {
    const answered = execute(get('a'), undefined, { longestTimeoutMs: 8000 });
    const silent = execute(get('b'), undefined, { longestTimeoutMs: 8000 });
    await turn();
    stall(500);
    await turn(timeoutMs);
    answer(streams[0]!, 1, found('of a'));
    expect(await answered.promise).to.deep.equal(found('of a'));
    await turn(timeoutMs);
    expect(silent.outcome).to.equal('rejected');
  });

  it('counts a timeout from the end of a long turn, within the time of the call', async () => {
    execute(get('a'), undefined, { longestTimeoutMs: 8000 });
    execute(get('b'), undefined, { longestTimeoutMs: 1200 });
    stall(900);
    await turn();
    expect(streams[0]!.frames[0]!.operations.map((sent) => sent.timeoutMs)).to.deep.equal([1000, 300]);
  });

  it('sends the operations of one turn in one frame, and returns to each its own result', async () => {
    const calls = [
      execute(get('a')),
      execute(put, session(3, 1)),
      execute(get('b')),
      execute(put, session(4, 2)),
    ];
    expect(streams[0]!.frames).to.deep.equal([]);
    await turn();
    expect(streams).to.have.length(1);
    expect(streams[0]!.frames).to.deep.equal([
      {
        clientId: 1,
        acknowledgedThrough: 2,
        operations: [
          { tag: 1, sequence: 0, timeoutMs, operation: get('a') },
          { tag: 2, sequence: 3, timeoutMs, operation: put },
          { tag: 3, sequence: 0, timeoutMs, operation: get('b') },
          { tag: 4, sequence: 4, timeoutMs, operation: put },
        ],
      },
    ]);
    answer(streams[0]!, 3, found('of b'));
    answer(streams[0]!, 2, callError({ code: 'FAILED_PRECONDITION', reason: 'VALUE_LIMIT' }));
    answer(streams[0]!, 1, found('of a'));
    expect(await calls[0]!.promise).to.deep.equal(found('of a'));
    expect(await rejection(calls[1]!.promise, CallError)).to.have.property('reason', 'VALUE_LIMIT');
    expect(await calls[2]!.promise).to.deep.equal(found('of b'));
    await turn();
    expect(calls[3]!.outcome).to.equal('pending');
  });

  it('sends one frame for each session if their writes alternate', async () => {
    for (const sequence of [1, 2, 3]) for (const id of [1, 2]) execute(put, session(sequence, 0, id));
    await turn();
    const sent = streams[0]!.frames.map((frame) => [frame.clientId, frame.operations.map(({ tag }) => tag)]);
    expect(sent).to.deep.equal([
      [1, [1, 3, 5]],
      [2, [2, 4, 6]],
    ]);
  });

  it("passes on the hash of the members' addresses", async () => {
    const call = execute(get('a'));
    await turn();
    const results = [{ tag: 1, outcome: found('v') }];
    streams[0]!.events.onMessage({ results, leader: undefined, members: 7 });
    await call.promise;
    expect(hashes).to.deep.equal([7]);
  });

  it('fails all operations in flight with an unknown outcome when the stream breaks, and opens another one', async () => {
    const calls = [execute(put, session(1)), execute(put, session(2))];
    await turn();
    const unsent = execute(put, session(3));
    streams[0]!.events.onEnd(callError({ message: 'the connection broke' }));
    for (const { promise } of [...calls, unsent]) {
      expect(await rejection(promise, CallError)).to.include({ code: 'UNAVAILABLE', reason: 'UNKNOWN' });
    }
    const later = execute(put, session(1));
    await turn();
    expect(streams).to.have.length(2);
    answer(streams[1]!, 1, { kind: 'put' });
    expect(await later.promise).to.deep.equal({ kind: 'put' });
  });

  it('keeps the stream while operations are in flight, and ends it with the last result', async () => {
    execute(get('a'));
    await turn();
    execute(get('b'));
    answer(streams[0]!, 1, found('v'));
    await turn();
    expect(streams[0]!.frames).to.have.length(2);
    expect(streams[0]!.ended).to.equal('open');
    answer(streams[0]!, 2, found('v'));
    expect(streams[0]!.ended).to.equal('complete');
    execute(get('c'));
    await turn();
    expect(streams.map(({ frames }) => frames.length)).to.deep.equal([2, 1]);
  });

  it('abandons an operation at its own timeout, and ignores its late result', async () => {
    const short = execute(put, session(1), { timeoutMs: 100 });
    const long = execute(put, session(2));
    await turn(100);
    expect(await rejection(short.promise, CallError)).to.have.property('code', 'DEADLINE_EXCEEDED');
    expect(long.outcome).to.equal('pending');
    answer(streams[0]!, 1, { kind: 'put' });
    answer(streams[0]!, 2, { kind: 'put' });
    expect(await long.promise).to.deep.equal({ kind: 'put' });
  });

  it('cancels the stream when only abandoned operations are left, so that the replica withdraws them', async () => {
    const signal = new Cancellation();
    const calls = [execute(put, session(1), { signal }), execute(put, session(2), { timeoutMs: 100 })];
    await turn(0);
    signal.abort();
    expect(await rejection(calls[0]!.promise, CallError)).to.have.property('code', 'CANCELLED');
    expect(streams[0]!.ended).to.equal('open');
    await turn(100);
    expect(calls[1]!.outcome).to.equal('rejected');
    expect(streams[0]!.ended).to.equal('cancelled');
  });

  it('does not send operations that were cancelled in the same turn', async () => {
    const signal = new Cancellation();
    const cancelled = execute(put, session(1), { signal });
    execute(put, session(2, 1));
    signal.abort();
    await turn();
    expect(streams[0]!.frames.flatMap(({ operations }) => operations.map(({ tag }) => tag))).to.deep.equal([
      2,
    ]);
    expect(cancelled.outcome).to.equal('rejected');
    const late = execute(put, session(3), { signal });
    expect(await rejection(late.promise, CallError)).to.have.property('code', 'CANCELLED');
  });

  it('uses a stream of its own for each cluster', async () => {
    const first = execute(get('k'), undefined, { clusterId: '' });
    const second = execute(get('k'), undefined, { clusterId: 'c' });
    await turn();
    expect(streams.map(({ clusterId, frames }) => [clusterId, frames.length])).to.deep.equal([
      ['', 1],
      ['c', 1],
    ]);
    answer(streams[0]!, 1, callError({ clusterId: 'c' }));
    answer(streams[1]!, 1, found('v'));
    expect(await rejection(first.promise, CallError)).to.have.property('clusterId', 'c');
    expect(await second.promise).to.deep.equal(found('v'));
  });

  it('reports the leader that a frame names', async () => {
    const leaders: string[] = [];
    const call = execute(get('k'), undefined, { onLeader: (leader) => leaders.push(leader) });
    await turn();
    answer(streams[0]!, 1, found('v'), 'there');
    await call.promise;
    expect(leaders).to.deep.equal(['there']);
  });

  it('rejects a result of another kind than its operation', async () => {
    const call = execute(get('k'));
    await turn();
    answer(streams[0]!, 1, { kind: 'put' });
    expect(await rejection(call.promise, CallError)).to.have.property('code', 'INTERNAL');
  });
});
