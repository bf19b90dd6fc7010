import { expect } from 'chai';
import { BaseClerk } from '../../src/client/base-clerk.js';
import { RoundRobinSelector } from '../../src/client/endpoints/round-robin-selector.js';
import { seededRandom } from '../../src/runtime/random.js';
import { ClerkError } from '../../src/client/errors.js';
import { keyLimitBytes, valueLimitBytes } from '../../src/state/limits.js';
import { rejection } from '../support/rejection.js';
import { clerkFixture, Watched, type ClerkFixture } from './clerk-fixture.js';
import { callError, type Answer, type FakeEndpoint } from './fake-store.js';

const expired = callError({ code: 'FAILED_PRECONDITION', reason: 'SESSION_EXPIRED' });
const neverIssued = callError({ code: 'INVALID_ARGUMENT', reason: 'SESSION_NEVER_ISSUED' });

/** Replaces the answer of an endpoint to the writes of one session. */
const answerSession = (endpoint: FakeEndpoint, id: number, answer: Answer): void => {
  const before = endpoint.answer;
  endpoint.answer = (request) =>
    request.kind === 'operation' && request.session?.clientId === id ? answer : before(request);
};

describe('a clerk', () => {
  let fixture: ClerkFixture;

  beforeEach(() => {
    fixture = clerkFixture(1);
  });

  it('opens one session for all writes and none for reads', async () => {
    const { clerk, first } = fixture;
    await Promise.all([clerk.get('k'), clerk.find('k')]);
    expect(first.count('open-session')).to.equal(0);
    await Promise.all([clerk.put('k', 'v'), clerk.append('k', 'v'), clerk.putHash('k', 'v')]);
    expect(first.count('open-session')).to.equal(1);
    expect(first.sessions.slice(2).map((session) => session?.sequence)).to.have.members([1, 2, 3]);
  });

  it('distinguishes a missing key from an empty value only in `find`', async () => {
    const { clerk, first } = fixture;
    expect(await clerk.find('k')).to.equal(undefined);
    expect(await clerk.get('k')).to.equal('');
    first.answer = () => ({ kind: 'get', value: '', found: true });
    expect(await clerk.find('k')).to.equal('');
    expect(await clerk.get('k')).to.equal('');
  });

  it('acknowledges all sequences below the lowest write in flight', async () => {
    const { clerk, first } = fixture;
    const working = first.answer;
    first.answer = (request) =>
      request.kind === 'operation' && request.session?.sequence === 2 ? 'silence' : working(request);
    await clerk.put('k', 'v');
    const silent = new Watched(clerk.put('k', 'v', { timeoutMs: 500 }));
    await clerk.put('k', 'v');
    await clerk.put('k', 'v');
    expect(first.sessions.map((session) => session?.acknowledgedThrough)).to.deep.equal([0, 1, 1, 1]);
    await fixture.pass(500);
    expect(silent.outcome).to.equal('rejected');
    await clerk.put('k', 'v');
    expect(first.sessions.at(-1)).to.deep.equal({ clientId: 1, sequence: 5, acknowledgedThrough: 4 });
  });

  it('delays writes while its window is full, but not reads', async () => {
    fixture = clerkFixture(1, 4);
    const { clerk, first } = fixture;
    const working = first.answer;
    first.answer = (request) =>
      request.kind === 'operation' && request.session !== undefined ? 'silence' : working(request);
    const writes = Array.from({ length: 6 }, () => new Watched(clerk.put('k', 'v', { timeoutMs: 500 })));
    await fixture.pass(100);
    await clerk.get('k');
    expect(
      first.sessions.filter((session) => session !== undefined).map(({ sequence }) => sequence),
    ).to.deep.equal([1, 2, 3, 4]);
    await fixture.pass(400);
    const errors = await Promise.all(writes.map(({ promise }) => rejection(promise, ClerkError)));
    expect(errors.map(({ outcome }) => outcome)).to.deep.equal([
      ...Array<string>(4).fill('unknown'),
      'not-executed',
      'not-executed',
    ]);
    first.answer = working;
    await clerk.put('k', 'v');
  });

  for (const [what, refusal] of [
    ['has ended', expired],
    ['is unknown to the store', neverIssued],
  ] as const) {
    it(`retries writes that did not execute under one new session if theirs ${what}`, async () => {
      const { clerk, first } = fixture;
      await clerk.put('k', 'v');
      answerSession(first, 1, refusal);
      await Promise.all([clerk.put('k', 'v'), clerk.append('k', 'v'), clerk.putHash('k', 'v')]);
      expect(first.count('open-session')).to.equal(2);
      const renewed = first.sessions.filter((session) => session?.clientId === 2);
      expect(renewed.map((session) => session?.sequence)).to.have.members([1, 2, 3]);
    });

    it(`does not retry a write that may have executed if its session ${what}`, async () => {
      fixture = clerkFixture(2);
      const { clerk, endpoints, pass } = fixture;
      await clerk.put('k', 'v');
      answerSession(endpoints[0]!, 1, 'silence');
      endpoints[1]!.answer = () => refusal;
      const call = new Watched(clerk.append('k', 'v'));
      await pass(1100);
      const error = await rejection(call.promise, ClerkError);
      expect(error).to.include({ kind: 'session-ended', outcome: 'unknown' });
      const appends = endpoints
        .flatMap(({ sessions }) => sessions)
        .filter((session) => session?.sequence === 2);
      expect(appends.map((session) => session?.clientId)).to.deep.equal([1, 1]);
    });
  }

  it('opens a new session after a write of unknown outcome lost its session', async () => {
    fixture = clerkFixture(2);
    const { clerk, endpoints, first, finish } = fixture;
    await clerk.put('k', 'v');
    endpoints[1]!.answer = first.answer;
    answerSession(first, 1, 'silence');
    answerSession(endpoints[1]!, 1, expired);
    await rejection(finish(clerk.append('k', 'v')), ClerkError);
    await finish(clerk.append('k', 'w'));
    expect(endpoints[1]!.sessions.at(-1)).to.deep.include({ clientId: 2, sequence: 1 });
  });

  it('does not send invalid keys and values', async () => {
    const { clerk, first } = fixture;
    const attempts = [
      clerk.get(''),
      clerk.find('k'.repeat(keyLimitBytes + 1)),
      clerk.get('\ud800'),
      clerk.put('', 'v'),
      clerk.append('k', 'v'.repeat(valueLimitBytes + 1)),
      clerk.putHash('k', 'a\udc00'),
    ];
    for (const attempt of attempts) {
      const error = await rejection(attempt, ClerkError);
      expect(error).to.include({ kind: 'invalid', outcome: 'not-executed' });
      expect(error.failures).to.deep.equal([]);
    }
    expect(first.requests).to.deep.equal([]);
  });

  it('ends its session and all running calls on close', async () => {
    const { clerk, first, pass } = fixture;
    await clerk.put('k', 'v');
    first.answer = () => 'silence';
    const calls = [new Watched(clerk.put('k', 'v')), new Watched(clerk.get('k'))];
    await pass(10);
    await clerk.close();
    for (const { promise } of calls) {
      expect(await rejection(promise, ClerkError)).to.include({ kind: 'aborted', outcome: 'unknown' });
    }
    expect(first.requests.at(-1)).to.deep.equal({ kind: 'close-session', clientId: 1 });
    expect(first.isClosed).to.equal(true);
    await clerk.close();
  });

  it('ends calls with their own signal at once on close', async () => {
    fixture = clerkFixture(1, 1);
    const { clerk, first, pass } = fixture;
    const { signal } = new AbortController();
    await clerk.put('k', 'v');
    first.answer = () => 'silence';
    const sent = [new Watched(clerk.get('k', { signal })), new Watched(clerk.put('k', 'v', { signal }))];
    await pass(10);
    const waiting = new Watched(clerk.put('k', 'v', { signal }));
    first.answer = () => callError({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 800 });
    const refused = new Watched(clerk.get('k', { signal }));
    await pass(10);
    await clerk.close();
    await pass(0);
    for (const { promise } of sent) {
      expect(await rejection(promise, ClerkError)).to.include({ kind: 'aborted', outcome: 'unknown' });
    }
    for (const { outcome, promise } of [waiting, refused]) {
      expect(outcome).to.equal('rejected');
      expect(await rejection(promise, ClerkError)).to.include({ kind: 'aborted', outcome: 'not-executed' });
    }
  });

  it('adds one listener to a signal that many calls share', async () => {
    const { clerk, first, pass } = fixture;
    const abort = new AbortController();
    let listeners = 0;
    const add = abort.signal.addEventListener.bind(abort.signal);
    abort.signal.addEventListener = (...parameters: Parameters<typeof add>) => {
      listeners += 1;
      add(...parameters);
    };
    await clerk.put('k', 'v', { signal: abort.signal });
    first.answer = () => 'silence';
    const calls = ['a', 'b', 'c'].map((key) => new Watched(clerk.put(key, 'v', { signal: abort.signal })));
    await pass(10);
    abort.abort();
    for (const { promise } of calls) {
      expect(await rejection(promise, ClerkError)).to.include({ kind: 'aborted', outcome: 'unknown' });
    }
    expect(listeners).to.equal(1);
  });

  it('ends calls that wait for a session on close', async () => {
    const { clerk, first, pass } = fixture;
    first.open = () => 'silence';
    const call = new Watched(clerk.put('k', 'v'));
    await pass(10);
    const closed = clerk.close();
    await pass(10);
    await closed;
    expect(await rejection(call.promise, ClerkError)).to.have.property('kind', 'aborted');
    expect(first.count('operation')).to.equal(0);
  });

  it('sends nothing after close', async () => {
    const { clerk, first, pass } = fixture;
    await clerk.close();
    const calls = [new Watched(clerk.get('k')), new Watched(clerk.put('k', 'v'))];
    await pass(10);
    for (const { promise } of calls) {
      expect(await rejection(promise, ClerkError)).to.have.property('kind', 'aborted');
    }
    expect(first.requests).to.deep.equal([]);
  });

  it('closes within 600 ms even if no replica answers', async () => {
    const { clerk, first, pass } = fixture;
    await clerk.put('k', 'v');
    first.execute = (_request, { timeoutMs }) =>
      fixture.clock.sleep(timeoutMs).then(() => Promise.reject(callError({ code: 'DEADLINE_EXCEEDED' })));
    const closed = new Watched(clerk.close());
    await pass(600);
    expect(closed.outcome).to.equal('resolved');
    expect(first.isClosed).to.equal(true);
  });
});

describe('a clerk that gets no session', () => {
  it('reports its write as not executed, even if a request for the session was lost', async () => {
    const errors = [callError({ code: 'UNAVAILABLE', reason: 'UNKNOWN' })];
    const denied = callError({ code: 'UNAUTHENTICATED', reason: 'UNKNOWN' });
    const endpoint = {
      address: 'a',
      execute: () => Promise.reject(errors.pop() ?? denied),
      close: () => undefined,
    };
    const { clock, finish } = clerkFixture(1);
    const selector = new RoundRobinSelector([endpoint], seededRandom(1));
    const clerk = new BaseClerk({ selector, clock, attemptTimeoutMs: 1000, sequenceWindow: 1 });
    const error = await rejection(finish(clerk.put('k', 'v')), ClerkError);
    expect(error).to.include({ kind: 'refused', outcome: 'not-executed' });
  });
});
