import { expect } from 'chai';
import { ClientSession, sessionFor } from '../../../src/state/sessions/client-session.js';
import { clientId } from '../../../src/state/operation.js';
import { rejection } from '../../support/rejection.js';

describe('ClientSession', () => {
  let opened: number;
  let failing: boolean;
  let session: ClientSession;

  beforeEach(() => {
    opened = 0;
    failing = false;
    session = new ClientSession(() => {
      opened += 1;
      return failing ? Promise.reject(new Error('no answer')) : Promise.resolve(clientId(opened));
    }, 4);
  });

  it('opens one session on first use for concurrent callers', async () => {
    expect(opened).to.equal(0);
    const [one, other] = await Promise.all([session.current(), session.current()]);
    expect(one).to.equal(other);
    expect(await session.current()).to.equal(one);
    expect(opened).to.equal(1);
    expect(session.opened).to.equal(one);
  });

  it('opens another session after invalidation, with sequences from 1, and ignores repeated invalidations', async () => {
    const first = await session.current();
    first.window.take();
    session.invalidate(first);
    session.invalidate(first);
    expect(session.opened).to.equal(undefined);
    const second = await session.current();
    expect(second.clientId).to.equal(2);
    expect(second.window.take()).to.equal(1);
    session.invalidate(first);
    expect(await session.current(), 'late invalidation of the first').to.equal(second);
  });

  it('retries after opening failed', async () => {
    failing = true;
    await rejection(session.current(), Error);
    failing = false;
    expect((await session.current()).clientId).to.equal(2);
  });

  it('adds the current acknowledgement to each request', async () => {
    const current = await session.current();
    const [first, second] = [current.window.take()!, current.window.take()!];
    expect(sessionFor(current, second)).to.deep.equal({ clientId: 1, sequence: 2, acknowledgedThrough: 0 });
    current.window.settle(first);
    expect(sessionFor(current, second)).to.deep.equal({ clientId: 1, sequence: 2, acknowledgedThrough: 1 });
  });
});
