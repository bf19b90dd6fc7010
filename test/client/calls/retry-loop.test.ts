import { expect } from 'chai';
import { ClerkError } from '../../../src/client/errors.js';
import { RetryLoop } from '../../../src/client/calls/retry-loop.js';
import { RoundRobinSelector } from '../../../src/client/endpoints/round-robin-selector.js';
import { StoreClient } from '../../../src/client/store/client.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { rejection } from '../../support/rejection.js';
import { attemptTimeoutMs, clerkFixture, Watched } from '../clerk-fixture.js';
import { callError, granted } from '../fake-store.js';

const working = clerkFixture(1).first.answer;
const outcomeUnknown = callError({ reason: 'OUTCOME_UNKNOWN' });
const notProposed = callError({ reason: 'NOT_PROPOSED' });

/** Returns `answer` to the first request and works afterwards. */
const once = (answer: ReturnType<typeof working>): typeof working => {
  let isUsed = false;
  return (request) => {
    if (isUsed) return working(request);
    isUsed = true;
    return answer;
  };
};

describe('retries of a clerk', () => {
  it('send the same request to the next replica and keep the replica that answered', async () => {
    const { clerk, endpoints, finish } = clerkFixture(3);
    const [first, second, third] = [endpoints[0]!, endpoints[1]!, endpoints[2]!];
    first.answer = () => outcomeUnknown;
    await finish(clerk.append('k', 'v'));
    const [sent] = first.requests.filter(({ kind }) => kind === 'operation');
    expect(second.requests.filter(({ kind }) => kind === 'operation')).to.deep.equal([sent]);
    await finish(clerk.append('k', 'w'));
    expect(first.count('operation')).to.equal(1);
    expect(second.count('operation')).to.equal(2);
    expect(third.requests).to.deep.equal([]);
  });

  it('leave a replica that does not answer within the attempt timeout', async () => {
    const { clerk, endpoints, pass } = clerkFixture(2);
    endpoints[0]!.answer = () => 'silence';
    const call = new Watched(clerk.get('k'));
    await pass(attemptTimeoutMs - 10);
    expect(endpoints[1]!.requests).to.deep.equal([]);
    await pass(20);
    expect(call.outcome).to.equal('resolved');
  });

  it('wait longer at each replica while a store answers late, so that an overloaded store answers at all', async () => {
    const { clerk, endpoints, finish, clock } = clerkFixture(3);
    for (const endpoint of endpoints) endpoint.delayMs = 3.5 * attemptTimeoutMs;
    await finish(clerk.put('k', 'v'));
    expect(clock.now()).to.be.within(6 * attemptTimeoutMs, 7 * attemptTimeoutMs);
    const requests = () => endpoints.reduce((sum, endpoint) => sum + endpoint.count('operation'), 0);
    expect(requests()).to.equal(3);
    await finish(clerk.put('k', 'w'));
    expect(requests()).to.equal(4);
    // Fast answers shorten the timeout again.
    for (const endpoint of endpoints) endpoint.delayMs = 0;
    for (let call = 0; call < 2; call += 1) await finish(clerk.put('k', 'x'));
    for (const endpoint of endpoints) endpoint.delayMs = 1.5 * attemptTimeoutMs;
    await finish(clerk.put('k', 'y'));
    expect(requests()).to.equal(8);
  });

  it('follow a leader hint', async () => {
    const { clerk, endpoints, finish } = clerkFixture(4);
    endpoints[0]!.answer = () => callError({ reason: 'NOT_PROPOSED', leader: 'endpoint-2' });
    await finish(clerk.get('k'));
    expect(endpoints.map((endpoint) => endpoint.count('operation'))).to.deep.equal([1, 0, 1, 0]);
  });

  it('reach every replica in a round, although stale hints lead past it', async () => {
    for (const back of [{}, { leader: 'endpoint-0' }]) {
      const { clerk, endpoints, pass } = clerkFixture(3);
      endpoints[0]!.answer = () => callError({ reason: 'NOT_PROPOSED', leader: 'endpoint-2' });
      endpoints[2]!.answer = () => callError({ reason: 'NOT_PROPOSED', ...back });
      const call = new Watched(clerk.get('k'));
      await pass(100);
      expect(endpoints.map((endpoint) => endpoint.count('operation'))).to.deep.equal([1, 1, 1]);
      expect(call.outcome).to.equal('resolved');
    }
  });

  it('go to the leader that an answer names, if it is a known endpoint', async () => {
    const { clerk, endpoints, finish } = clerkFixture(3);
    endpoints[0]!.leader = 'elsewhere';
    for (let call = 0; call < 2; call += 1) await finish(clerk.get('k'));
    endpoints[0]!.leader = 'endpoint-2';
    for (let call = 0; call < 3; call += 1) await finish(clerk.get('k'));
    expect(endpoints.map((endpoint) => endpoint.count('operation'))).to.deep.equal([3, 0, 2]);
  });

  it('try the next replica if the leader hint is not a known endpoint', async () => {
    const { clerk, endpoints, finish } = clerkFixture(3);
    endpoints[0]!.answer = () => callError({ reason: 'NOT_PROPOSED', leader: 'elsewhere' });
    await finish(clerk.get('k'));
    expect(endpoints.map((endpoint) => endpoint.count('operation'))).to.deep.equal([1, 1, 0]);
  });

  it('stay at a full replica and wait 100% to 150% of the requested time', async () => {
    const { clerk, endpoints, pass } = clerkFixture(2);
    endpoints[0]!.answer = once(
      callError({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 200 }),
    );
    const call = new Watched(clerk.get('k'));
    await pass(195);
    expect(call.outcome).to.equal('pending');
    await pass(110);
    expect(call.outcome).to.equal('resolved');
    expect(endpoints.map((endpoint) => endpoint.count('operation'))).to.deep.equal([2, 0]);
  });

  it('back off exponentially up to 200 ms after all replicas have failed', async () => {
    const { clerk, clock, endpoints, pass } = clerkFixture(2);
    const atMs: number[] = [];
    endpoints[0]!.answer = () => {
      atMs.push(clock.now());
      return outcomeUnknown;
    };
    endpoints[1]!.answer = () => outcomeUnknown;
    const call = new Watched(clerk.get('k', { timeoutMs: 6000 }));
    await pass(6000);
    expect(call.outcome).to.equal('rejected');
    const gapsMs = atMs.slice(1).map((ms, index) => ms - atMs[index]!);
    expect(gapsMs[0]).to.be.within(10, 25);
    for (const gapMs of gapsMs.slice(6, -1)) expect(gapMs).to.be.within(100, 205);
    expect(gapsMs.length).to.be.within(30, 60);
    expect(endpoints[1]!.count('operation')).to.be.within(atMs.length - 1, atMs.length);
  });

  it('stop at a final refusal', async () => {
    const { clerk, endpoints } = clerkFixture(2);
    endpoints[0]!.answer = () =>
      callError({ code: 'FAILED_PRECONDITION', reason: 'VALUE_LIMIT', message: 'too large' });
    const error = await rejection(clerk.append('k', 'v'), ClerkError);
    expect(error).to.include({ kind: 'refused', outcome: 'not-executed', reason: 'VALUE_LIMIT' });
    expect(error.message).to.equal('too large');
    expect(endpoints[1]!.requests).to.deep.equal([]);
  });

  it('report the outcome as unknown if any attempt may have executed', async () => {
    const { clerk, endpoints, finish } = clerkFixture(2);
    endpoints[0]!.answer = () => outcomeUnknown;
    endpoints[1]!.answer = () => callError({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST' });
    const error = await rejection(finish(clerk.append('k', 'v')), ClerkError);
    expect(error).to.include({ kind: 'refused', outcome: 'unknown' });
  });

  it('report the call as not executed if the refusal is the recorded result', async () => {
    const { clerk, endpoints, finish } = clerkFixture(2);
    endpoints[0]!.answer = () => outcomeUnknown;
    endpoints[1]!.answer = () => callError({ code: 'FAILED_PRECONDITION', reason: 'VALUE_LIMIT' });
    const error = await rejection(finish(clerk.append('k', 'v')), ClerkError);
    expect(error).to.include({ kind: 'refused', outcome: 'not-executed' });
  });
});

describe('limits of a call', () => {
  it('end the call at the deadline with the last failure of each replica', async () => {
    const { clerk, endpoints, pass } = clerkFixture(2);
    endpoints[0]!.answer = () => callError({ reason: 'NOT_PROPOSED', message: 'closing' });
    endpoints[1]!.answer = () => callError({ reason: 'NOT_PROPOSED', message: 'no majority' });
    const call = new Watched(clerk.append('k', 'v', { timeoutMs: 300 }));
    await pass(295);
    expect(call.outcome).to.equal('pending');
    await pass(5);
    const error = await rejection(call.promise, ClerkError);
    expect(error).to.include({ kind: 'timed-out', outcome: 'not-executed' });
    expect(error.message).to.include('endpoint-0: closing').and.to.include('endpoint-1: no majority');
    expect(error.message).to.not.include('\n');
    expect(error.failures).to.deep.equal([
      { endpoint: 'endpoint-0', problem: 'closing' },
      { endpoint: 'endpoint-1', problem: 'no majority' },
    ]);
  });

  it('send nothing after a wait that lasts until the deadline', async () => {
    const { clerk, first, finish } = clerkFixture(1);
    first.answer = () => {
      first.answer = () => 'silence';
      return callError({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 5000 });
    };
    const error = await rejection(finish(clerk.put('k', 'v', { timeoutMs: 300 })), ClerkError);
    expect(error).to.include({ kind: 'timed-out', outcome: 'not-executed' });
    expect(first.count('operation')).to.equal(1);
  });

  it('shorten the last attempt, whose outcome is unknown', async () => {
    const { clerk, first, pass } = clerkFixture(1);
    first.answer = () => 'silence';
    const call = new Watched(clerk.append('k', 'v', { timeoutMs: 300 }));
    await pass(295);
    expect(call.outcome).to.equal('pending');
    await pass(5);
    expect(await rejection(call.promise, ClerkError)).to.include({ kind: 'timed-out', outcome: 'unknown' });
  });

  it('report an unknown outcome if one of many refused attempts timed out', async () => {
    const { clerk, endpoints, pass } = clerkFixture(2);
    endpoints[0]!.answer = once(callError({ code: 'DEADLINE_EXCEEDED' }));
    const later = endpoints[0]!.answer;
    endpoints[0]!.answer = (request) => {
      const answer = later(request);
      return answer === 'silence' || 'code' in answer ? answer : notProposed;
    };
    endpoints[1]!.answer = () => notProposed;
    const call = new Watched(clerk.append('k', 'v', { timeoutMs: 300 }));
    await pass(300);
    expect(await rejection(call.promise, ClerkError)).to.include({ kind: 'timed-out', outcome: 'unknown' });
  });

  it('apply while the session is being opened, before the write is sent', async () => {
    const { clerk, first, pass } = clerkFixture(1);
    first.open = () => 'silence';
    const call = new Watched(clerk.put('k', 'v', { timeoutMs: 300 }));
    await pass(300);
    expect(await rejection(call.promise, ClerkError)).to.include({
      kind: 'timed-out',
      outcome: 'not-executed',
    });
    expect(first.count('operation')).to.equal(0);
  });

  it('end a call with unknown outcome when its signal aborts', async () => {
    const { clerk, first, pass } = clerkFixture(1);
    first.answer = () => 'silence';
    const abort = new AbortController();
    const call = new Watched(clerk.put('k', 'v', { signal: abort.signal }));
    await pass(50);
    abort.abort();
    await pass(0);
    expect(await rejection(call.promise, ClerkError)).to.include({ kind: 'aborted', outcome: 'unknown' });
    first.answer = working;
    await clerk.put('k', 'v');
  });

  it('end a call at once when its signal aborts between two attempts', async () => {
    const { clerk, first, pass } = clerkFixture(1);
    first.answer = () => callError({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 5000 });
    const abort = new AbortController();
    const call = new Watched(clerk.put('k', 'v', { signal: abort.signal }));
    await pass(50);
    abort.abort();
    await pass(0);
    expect(await rejection(call.promise, ClerkError)).to.have.property('kind', 'aborted');
    expect(first.count('operation')).to.equal(1);
  });

  it('send nothing if the signal has already aborted', async () => {
    const { clerk, first, pass } = clerkFixture(1);
    for (const call of [
      clerk.get('k', { signal: AbortSignal.abort() }),
      clerk.put('k', 'v', { signal: AbortSignal.abort() }),
    ]) {
      expect(await rejection(call, ClerkError)).to.include({ kind: 'aborted', outcome: 'not-executed' });
    }
    await pass(10);
    expect(first.count('operation')).to.equal(0);
  });

  it('acknowledge a timed-out write, so that the write cannot execute later', async () => {
    const { clerk, first, pass } = clerkFixture(1);
    first.answer = () => 'silence';
    const abandoned = new Watched(clerk.put('k', 'v', { timeoutMs: 100 }));
    await pass(100);
    expect(abandoned.outcome).to.equal('rejected');
    first.answer = (request) => granted(request, () => 0);
    await clerk.put('k', 'w');
    expect(first.sessions.at(-1)).to.deep.equal({ clientId: 1, sequence: 2, acknowledgedThrough: 1 });
  });
});

describe('a clerk that is closing its session', () => {
  it('aborts calls to the versioned store, although their retry loop is still open', async () => {
    const { clock, endpoints, finish } = clerkFixture(1);
    const random = seededRandom(1);
    const selector = new RoundRobinSelector(endpoints, random);
    const retryLoop = new RetryLoop({ selector, attemptTimeoutMs, clock, closing: new Cancellation() });
    const closing = new Cancellation();
    const store = new StoreClient({ selector, retryLoop, clock, random, timeoutMs: 5000, closing });
    closing.abort();
    const error = await rejection(finish(store.transact({ then: [{ delete: 'k' }] })), ClerkError);
    expect(error).to.include({ kind: 'aborted', outcome: 'not-executed' });
  });
});
