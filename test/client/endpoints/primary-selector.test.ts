import { expect } from 'chai';
import { ClerkError } from '../../../src/client/errors.js';
import { rejection } from '../../support/rejection.js';
import { attemptTimeoutMs, Watched } from '../clerk-fixture.js';
import { callError, type Answer, type FakeEndpoint } from '../fake-store.js';
import { primaryFixture, viewOf, type PrimaryFixture } from './primary-fixture.js';

const notPrimary = callError({ reason: 'NOT_PROPOSED', message: 'not the primary' });
const unreachable = callError({ message: 'connection refused' });

/** Highest number of requests to the view service within 100 ms: twice the rate of the servers' pings. */
const requestsPerWindow = 2;
const windowMs = 100;

const mostInOneWindow = (timesMs: readonly number[]): number =>
  Math.max(...timesMs.map((from) => timesMs.filter((ms) => ms >= from && ms < from + windowMs).length));

/** Replaces the answer of a server to the next operation. */
const once = (server: FakeEndpoint, answer: Answer): void => {
  const before = server.answer;
  server.answer = () => {
    server.answer = before;
    return answer;
  };
};

describe('a clerk with a view service', () => {
  let fixture: PrimaryFixture;

  beforeEach(() => {
    fixture = primaryFixture();
  });

  it('requests the view once and sends every call to the primary', async () => {
    const { clerk, view, a, b } = fixture;
    await Promise.all([clerk.get('k'), clerk.put('k', 'v'), clerk.append('k', 'v')]);
    for (let call = 0; call < 100; call += 1) await clerk.put('k', `${call}`);
    expect(view.requestedAtMs).to.deep.equal([0]);
    expect([a.count('operation'), b.count('operation')]).to.deep.equal([103, 0]);
  });

  it('resends a failed request unchanged to the primary of the next view at once', async () => {
    const hinted = callError({ reason: 'NOT_PROPOSED', leader: 'elsewhere' });
    for (const failure of [unreachable, notPrimary, hinted, callError({ code: 'DEADLINE_EXCEEDED' })]) {
      fixture = primaryFixture();
      const { clerk, clock, view, a, b, finish, pass } = fixture;
      await clerk.append('k', 'v');
      await pass(1000);
      a.answer = () => failure;
      view.answer = viewOf(2, 'b');
      await finish(clerk.append('k', 'w'));
      expect(clock.now(), 'at once').to.be.at.most(1005);
      expect(view.requestedAtMs).to.deep.equal([0, 1000]);
      expect(b.requests).to.deep.equal([a.requests.at(-1)]);
    }
  });

  it('keeps the new primary without further requests to the view service', async () => {
    const { clerk, view, a, b, finish } = fixture;
    await clerk.put('k', 'v');
    a.answer = () => unreachable;
    view.answer = viewOf(2, 'b');
    await finish(clerk.put('k', 'v'));
    for (let call = 0; call < 100; call += 1) await clerk.put('k', 'v');
    expect(view.requestedAtMs).to.have.length(2);
    expect([a.count('operation'), b.count('operation')]).to.deep.equal([2, 101]);
  });

  it('retries at once if the same primary has a new view', async () => {
    const { clerk, view, a, pass } = fixture;
    await clerk.put('k', 'v');
    await pass(1000);
    once(a, callError({ reason: 'OUTCOME_UNKNOWN', message: 'the backup does not answer' }));
    view.answer = viewOf(2, 'a');
    const call = new Watched(clerk.put('k', 'v'));
    await pass(5);
    expect(call.outcome).to.equal('resolved');
    expect(a.count('operation')).to.equal(3);
    await pass(1000);
    expect(view.requestedAtMs).to.have.length(2);
  });

  it('does not request the view again if another call has already found the new primary', async () => {
    const { clerk, view, a, b, pass } = fixture;
    await clerk.get('k');
    a.answer = () => 'silence';
    view.answer = viewOf(2, 'b');
    const early = new Watched(clerk.get('k'));
    await pass(300);
    const late = new Watched(clerk.get('k'));
    await pass(attemptTimeoutMs - 295);
    expect([early.outcome, late.outcome]).to.deep.equal(['resolved', 'pending']);
    await pass(300);
    expect(late.outcome).to.equal('resolved');
    expect(view.requestedAtMs).to.have.length(2);
    expect(b.count('operation')).to.equal(2);
  });

  it('backs off exponentially up to 200 ms while the view stays the same', async () => {
    const { clerk, clock, view, a, pass } = fixture;
    await clerk.get('k');
    await pass(1000);
    const atMs: number[] = [];
    a.answer = () => {
      atMs.push(clock.now());
      return notPrimary;
    };
    const call = new Watched(clerk.get('k', { timeoutMs: 6000 }));
    await pass(6000);
    expect(call.outcome).to.equal('rejected');
    const gapsMs = atMs.slice(1).map((ms, index) => ms - atMs[index]!);
    expect(gapsMs[0]).to.be.within(10, 25);
    expect(gapsMs[3]).to.be.within(80, 165);
    for (const gapMs of gapsMs.slice(6, -1)) expect(gapMs).to.be.within(100, 205);
    expect(view.requestedAtMs.length).to.be.within(atMs.length - 1, atMs.length + 1);
  });

  it('waits at a full primary without requesting the view', async () => {
    const { clerk, view, a, pass } = fixture;
    once(a, callError({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 200 }));
    const call = new Watched(clerk.get('k'));
    await pass(195);
    expect(call.outcome).to.equal('pending');
    await pass(110);
    expect(call.outcome).to.equal('resolved');
    expect(view.requestedAtMs).to.deep.equal([0]);
  });

  it('limits the rate of requests to the view service when many calls fail', async () => {
    const { clerk, view, a, pass } = fixture;
    await clerk.put('k', 'v');
    a.answer = () => notPrimary;
    const calls: Watched<unknown>[] = [];
    for (let call = 0; call < 300; call += 1) {
      calls.push(new Watched(clerk.append('k', 'v')), new Watched(clerk.get('k')));
      await pass(5);
    }
    expect(mostInOneWindow(view.requestedAtMs)).to.equal(requestsPerWindow);
    expect(view.requestedAtMs.length, 'requests continue').to.be.within(25, 32);
    a.answer = () => unreachable;
    view.answer = viewOf(2, 'b');
    await pass(600);
    expect(new Set(calls.map(({ outcome }) => outcome))).to.deep.equal(new Set(['resolved']));
    expect(mostInOneWindow(view.requestedAtMs)).to.equal(requestsPerWindow);
  });

  it('shares one request among all waiting calls', async () => {
    const { clerk, view, pass } = fixture;
    view.answer = 'silence';
    const calls = Array.from({ length: 50 }, () => new Watched(clerk.get('k')));
    await pass(attemptTimeoutMs - 5);
    expect(view.requestedAtMs).to.deep.equal([0]);
    view.answer = viewOf(1, 'a');
    await pass(60);
    expect(view.requestedAtMs).to.have.length(2);
    expect(new Set(calls.map(({ outcome }) => outcome))).to.deep.equal(new Set(['resolved']));
  });

  it('keeps the known primary while the view service does not answer', async () => {
    const { clerk, view, a, b, finish } = fixture;
    await clerk.put('k', 'v');
    for (const answer of [unreachable, 'silence'] as const) {
      view.answer = answer;
      once(a, callError({ code: 'INTERNAL', message: 'reset' }));
      await finish(clerk.put('k', 'v'));
    }
    expect(a.count('operation')).to.equal(5);
    expect(view.requestedAtMs).to.have.length(3);
    view.answer = viewOf(2, 'b');
    once(a, notPrimary);
    await finish(clerk.put('k', 'v'));
    expect(b.count('operation')).to.equal(1);
  });

  it('keeps the known primary if a view contains an invalid address', async () => {
    const { clerk, view, a, pass } = fixture;
    await clerk.put('k', 'v');
    view.answer = viewOf(2, 'nowhere');
    a.answer = () => notPrimary;
    const call = clerk.put('k', 'v', { timeoutMs: 200 });
    call.catch(() => undefined);
    await pass(200);
    const { failures } = await rejection(call, ClerkError);
    expect(failures.map(({ endpoint }) => endpoint)).to.have.members(['view', 'a']);
    expect(failures.find(({ endpoint }) => endpoint === 'view')!.problem).to.include('"nowhere"');
  });

  it('requests the view also after a call that timed out, so that the next call finds the new primary', async () => {
    for (const limit of ['deadline', 'signal']) {
      fixture = primaryFixture();
      const { clerk, view, a, b, pass } = fixture;
      await clerk.get('k');
      a.answer = () => 'silence';
      view.answer = viewOf(2, 'b');
      const abort = new AbortController();
      const call = new Watched(clerk.get('k', limit === 'signal' ? abort : { timeoutMs: 300 }));
      await pass(300);
      abort.abort();
      await pass(60);
      expect(call.outcome, limit).to.equal('rejected');
      const next = new Watched(clerk.get('k'));
      await pass(0);
      expect(next.outcome, limit).to.equal('resolved');
      expect(b.count('operation'), limit).to.equal(1);
    }
  });
});

describe('the error of a timed-out call with a view service', () => {
  let fixture: PrimaryFixture;

  beforeEach(() => {
    fixture = primaryFixture();
  });

  const timedOut = async (timeoutMs: number): Promise<ClerkError> => {
    const call = fixture.clerk.get('k', { timeoutMs });
    const watched = new Watched(call);
    await fixture.pass(timeoutMs - 5);
    expect(watched.outcome, 'until its deadline').to.equal('pending');
    await fixture.pass(10);
    expect(watched.outcome, 'at its deadline').to.equal('rejected');
    const error = await rejection(call, ClerkError);
    expect(error.kind).to.equal('timed-out');
    return error;
  };

  it('reports a missing view, and the call as not executed', async () => {
    fixture.view.answer = viewOf(0, undefined);
    const error = await timedOut(300);
    expect(error).to.have.property('outcome', 'not-executed');
    expect(error.message).to.equal('the call timed out (view: there is no view yet)');
    expect(error.failures).to.deep.equal([{ endpoint: 'view', problem: 'there is no view yet' }]);
    expect(fixture.view.requestedAtMs.length).to.be.within(3, 6);
  });

  it('contains the reason of the view service and the refusal of the primary', async () => {
    const trouble = 'view 3 is waiting for its primary a to acknowledge it';
    fixture.view.answer = viewOf(3, 'a', trouble);
    fixture.a.answer = () => notPrimary;
    const error = await timedOut(300);
    expect(error.message).to.equal(`the call timed out (view: ${trouble}; a: not the primary)`);
    expect(error.failures).to.deep.equal([
      { endpoint: 'view', problem: trouble },
      { endpoint: 'a', problem: 'not the primary' },
    ]);
  });

  it('omits the view service once it reports no reason', async () => {
    fixture.view.answer = viewOf(3, 'a', 'some trouble');
    fixture.a.answer = () => notPrimary;
    await timedOut(300);
    fixture.view.answer = viewOf(3, 'a');
    expect((await timedOut(300)).failures).to.deep.equal([{ endpoint: 'a', problem: 'not the primary' }]);
  });

  it('reports an unreachable view service', async () => {
    fixture.view.answer = unreachable;
    expect((await timedOut(300)).failures).to.deep.equal([
      { endpoint: 'view', problem: 'connection refused' },
    ]);
  });

  it('reports a view service that does not answer, and the call as not executed', async () => {
    fixture.view.answer = 'silence';
    const error = await timedOut(300);
    expect(error).to.have.property('outcome', 'not-executed');
    expect(error.message).to.equal('the call timed out (view: no response yet)');
    expect(fixture.a.requests).to.deep.equal([]);
  });

  it('omits failures from before the last answer', async () => {
    const { clerk, view, a, b, finish } = fixture;
    view.answer = viewOf(1, 'a', 'some trouble');
    await clerk.put('k', 'v');
    once(a, unreachable);
    view.answer = viewOf(2, 'b', 'other trouble');
    await finish(clerk.put('k', 'v'));
    b.answer = () => 'silence';
    const error = await timedOut(300);
    expect(error.failures.map(({ endpoint }) => endpoint)).to.deep.equal(['b']);
  });

  it('is not delayed by a view service that does not answer', async () => {
    const { clerk, view, a, pass } = fixture;
    view.answer = 'silence';
    const abort = new AbortController();
    const [aborted, closed] = [clerk.get('k', abort), clerk.get('k')];
    const both = [aborted, closed].map((call) => new Watched(call));
    await pass(50);
    abort.abort();
    await pass(0);
    expect(both.map(({ outcome }) => outcome)).to.deep.equal(['rejected', 'pending']);
    await clerk.close();
    await pass(0);
    for (const call of [aborted, closed]) {
      expect(await rejection(call, ClerkError)).to.include({ kind: 'aborted', outcome: 'not-executed' });
    }
    expect([view.isClosed, a.requests.length, fixture.clock.waiting]).to.deep.equal([true, 0, 0]);
  });
});

describe('the connections of a clerk with a view service', () => {
  let fixture: PrimaryFixture;

  beforeEach(async () => {
    fixture = primaryFixture();
    await fixture.clerk.get('k');
  });

  /** Changes the view and makes the clerk request it. */
  const changeView = async (number: number, primary: 'a' | 'b'): Promise<void> => {
    const { clerk, view, finish } = fixture;
    view.answer = viewOf(number, primary);
    once(fixture[primary === 'a' ? 'b' : 'a'], notPrimary);
    await finish(clerk.get('k'));
  };

  it('stay open to an earlier primary until its running calls have ended', async () => {
    const { clerk, clock, a, pass } = fixture;
    const working = a.answer;
    a.answer = () => 'silence';
    const slow = new Watched(clerk.get('slow', { timeoutMs: 700 }));
    await pass(0);
    a.answer = working;
    await changeView(2, 'b');
    await pass(100);
    expect([slow.outcome, a.isClosed]).to.deep.equal(['pending', false]);
    await pass(700 - clock.now());
    expect([slow.outcome, a.isClosed]).to.deep.equal(['rejected', true]);
  });

  it('are connections again if an earlier primary returns', async () => {
    const { clerk, connections, a, b } = fixture;
    await changeView(2, 'b');
    expect([a.isClosed, b.isClosed]).to.deep.equal([true, false]);
    await changeView(3, 'a');
    expect([a.isClosed, b.isClosed]).to.deep.equal([false, true]);
    expect(connections).to.deep.equal(
      new Map([
        ['a', 2],
        ['b', 1],
      ]),
    );
    await clerk.close();
    expect(a.isClosed).to.equal(true);
  });

  it('are kept over consecutive views with the same primary', async () => {
    const { clerk, view, connections, a, finish } = fixture;
    for (let number = 2; number < 6; number += 1) {
      view.answer = viewOf(number, 'a');
      once(a, notPrimary);
      await finish(clerk.get('k'));
    }
    expect(connections).to.deep.equal(new Map([['a', 1]]));
  });

  it('are all closed with the clerk', async () => {
    const { clerk, view, a, b, pass } = fixture;
    await changeView(2, 'b');
    a.answer = b.answer = () => notPrimary;
    const call = clerk.get('k');
    call.catch(() => undefined);
    await pass(30);
    const requests = view.requestedAtMs.length;
    await clerk.close();
    await pass(1000);
    expect(await rejection(call, ClerkError)).to.have.property('kind', 'aborted');
    expect([a.isClosed, b.isClosed, view.isClosed]).to.deep.equal([true, true, true]);
    expect(view.requestedAtMs).to.have.length(requests);
  });
});
