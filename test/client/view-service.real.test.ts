import { expect } from 'chai';
import { Clerk, ClerkError, type ClerkOptions } from '../../src/index.js';
import { freePorts } from '../support/free-ports.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';
import { serve, type Served } from '../support/served.js';
import { serveView, type ServedView } from '../support/served-view.js';
import { timingOut } from '../support/timing-out.js';
import { until } from '../support/until.js';
import { callError, granted } from './fake-store.js';
import { serveFakeStore } from '../support/execute.js';

/** A server that answers after `hold` while it is the primary, and refuses calls otherwise. */
interface FakeServer extends Served {
  isPrimary: boolean;
  /** Is called with the key of each operation, which waits for the result. */
  hold: (key: string) => Promise<void> | undefined;
  readonly executed: string[];
}

async function fakeServer(isPrimary: boolean): Promise<FakeServer> {
  const state: Omit<FakeServer, keyof Served> = { isPrimary, hold: () => undefined, executed: [] };
  const served = await serve((server) =>
    serveFakeStore(server, async (request) => {
      if (!state.isPrimary) throw callError({ reason: 'NOT_PROPOSED', message: 'not the primary' });
      if (request.kind === 'operation') {
        await state.hold(request.operation.key);
        state.executed.push(request.operation.key);
      }
      return granted(request, () => 1);
    }),
  );
  return Object.assign(state, served);
}

const timedOut = (call: () => Promise<unknown>): Promise<ClerkError> =>
  rejection(timingOut(4, call), ClerkError);

describe('a clerk with a view service over gRPC', () => {
  let view: ServedView;
  let first: FakeServer;
  let second: FakeServer;
  let clerk: Clerk;

  const setView = (viewNumber: number, primary: FakeServer, trouble = '') =>
    view.setAnswer({
      view: { viewNumber, primary: primary.address, backup: '' },
      acknowledged: true,
      trouble,
    });

  beforeEach(async () => {
    [view, first, second] = await Promise.all([serveView(), fakeServer(true), fakeServer(false)]);
    setView(1, first);
    clerk = new Clerk({ viewService: view.address, attemptTimeoutMs: hangLimitMs / 4 });
  });
  afterEach(async () => {
    await clerk.close();
    await Promise.all([view, first, second].map((served) => served.close()));
  });

  it('fails over to the next primary during writes', async () => {
    await clerk.put('before', 'v');
    const writes = Array.from({ length: 100 }, async (_, index) => {
      await new Promise((resolve) => setTimeout(resolve, 2 * index));
      await clerk.put(`${index}`, 'v');
    });
    await new Promise((resolve) => setTimeout(resolve, 50));
    second.isPrimary = true;
    setView(2, second);
    await first.close();
    await Promise.all(writes);
    const executed = [...first.executed, ...second.executed];
    expect(new Set(executed)).to.deep.equal(new Set(['before', ...writes.map((_, index) => `${index}`)]));
    expect(second.executed).not.to.have.length(0);
    expect(view.requestCount).to.be.within(2, 8);
  });

  it('completes a call that was sent to the primary of an earlier view', async () => {
    await clerk.put('before', 'v');
    const held: (() => void)[] = [];
    first.hold = () => new Promise((resolve) => held.push(resolve));
    const slow = clerk.get('slow');
    const release = await until('the call arrives', hangLimitMs, () => held[0]);
    first.isPrimary = false;
    second.isPrimary = true;
    setView(2, second);
    await clerk.get('quick');
    expect(first.executed).not.to.include('slow');
    release();
    await slow;
    expect(first.executed).to.deep.equal(['before', 'slow']);
    expect(second.executed).to.deep.equal(['quick']);
  });

  it('continues while the view service is down', async () => {
    await clerk.put('before', 'v');
    await view.close();
    first.isPrimary = false;
    const writing = clerk.put('refused at first', 'v');
    await new Promise((resolve) => setTimeout(resolve, 100));
    first.isPrimary = true;
    await writing;
    first.isPrimary = false;
    const error = await timedOut(() => clerk.put('refused', 'v', { timeoutMs: hangLimitMs }));
    expect(error).to.have.property('kind', 'timed-out');
    expect(error.failures.map(({ endpoint }) => endpoint)).to.have.members([first.address, view.address]);
    expect(first.executed).to.deep.equal(['before', 'refused at first']);
  });

  it('reports at the deadline why the view service cannot start the next view', async () => {
    const [port] = await freePorts(1);
    const gone = `127.0.0.1:${port}`;
    const trouble = `view 3 is waiting for its primary ${gone} to acknowledge it`;
    view.setAnswer({ view: { viewNumber: 3, primary: gone, backup: '' }, trouble });
    const error = await timedOut(() => clerk.put('k', 'v', { timeoutMs: hangLimitMs }));
    expect(error).to.include({ kind: 'timed-out', outcome: 'not-executed' });
    expect(error.message).to.include(`(${view.address}: ${trouble}; ${gone}: `);
    expect(error.failures[0]).to.deep.equal({ endpoint: view.address, problem: trouble });
  });

  it('waits for the first view', async () => {
    view.setAnswer({});
    const error = await timedOut(() => clerk.put('k', 'v', { timeoutMs: hangLimitMs }));
    expect(error.failures).to.deep.equal([{ endpoint: view.address, problem: 'there is no view yet' }]);
    const waiting = clerk.put('k', 'v');
    setView(1, first);
    await waiting;
    expect(first.executed).to.deep.equal(['k']);
  });

  it('reports an invalid address in a view', async () => {
    view.setAnswer({ view: { viewNumber: 1, primary: 'nowhere', backup: '' } });
    const error = await timedOut(() => clerk.get('k', { timeoutMs: hangLimitMs }));
    expect(error.message).to.include(view.address).and.to.include('"nowhere" is not an address');
  });

  it('requires either endpoints or a view service with a valid address', () => {
    const clerkOf = (options: object) => () => new Clerk(options as ClerkOptions);
    expect(clerkOf({})).to.throw(RangeError, 'either endpoints or viewService is required');
    expect(clerkOf({ endpoints: ['a:1'], viewService: 'a:2' })).to.throw(RangeError, 'not both');
    expect(clerkOf({ viewService: 'nowhere' })).to.throw(RangeError, 'nowhere');
  });
});
