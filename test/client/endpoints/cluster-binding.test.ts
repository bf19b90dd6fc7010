import { expect } from 'chai';
import { clientId } from '../../../src/state/operation.js';
import { ClerkError } from '../../../src/client/errors.js';
import { rejection } from '../../support/rejection.js';
import { clerkFixture, type ClerkFixture } from '../clerk-fixture.js';
import { callError, type FakeEndpoint } from '../fake-store.js';

const down = () => callError({ reason: 'NOT_PROPOSED', message: 'no leader' });

describe('a clerk with endpoints of two clusters', () => {
  let fixture: ClerkFixture;
  let red: FakeEndpoint;
  let blue: FakeEndpoint;
  let secondRed: FakeEndpoint;

  beforeEach(() => {
    fixture = clerkFixture(3);
    [red, blue, secondRed] = fixture.endpoints as [FakeEndpoint, FakeEndpoint, FakeEndpoint];
    red.clusterId = secondRed.clusterId = 'red';
    blue.clusterId = 'blue';
  });

  it('uses only the cluster of the first replica that answers', async () => {
    const { clerk, finish } = fixture;
    await clerk.get('k');
    red.answer = down;
    await finish(clerk.get('k'));
    await finish(clerk.put('k', 'v'));
    expect(blue.requests).to.deep.equal([]);
    expect(secondRed.count('operation')).to.equal(2);
  });

  it('names the endpoint and both clusters if no replica of its cluster answers', async () => {
    const { clerk, finish } = fixture;
    await clerk.put('k', 'v');
    red.answer = secondRed.answer = down;
    const error = await rejection(finish(clerk.put('k', 'v', { timeoutMs: 500 })), ClerkError);
    expect(error.message).to.match(/endpoint-1: [^;]*cluster blue[^;]*cluster red/);
    expect(blue.requests).to.deep.equal([]);
  });

  it('changes to the cluster that replaces its own at an endpoint, also at one without earlier calls', async () => {
    const { clerk, finish, pass } = fixture;
    await clerk.put('k', 'v');
    await pass(10);
    red.answer = down;
    secondRed.clusterId = 'restored';
    secondRed.answer = (request) =>
      request.kind === 'operation' && request.session?.clientId === 1
        ? callError({ code: 'INVALID_ARGUMENT', reason: 'SESSION_NEVER_ISSUED' })
        : { kind: 'put' };
    await finish(clerk.put('k', 'v'));
    expect(secondRed.sessions.at(-1)).to.include({ clientId: 2 });
    red.answer = () => ({ kind: 'put' });
    secondRed.answer = down;
    const error = await rejection(finish(clerk.put('k', 'v', { timeoutMs: 500 })), ClerkError);
    expect(error.message).to.match(/endpoint-0: [^;]*cluster red[^;]*cluster restored/);
  });

  it('changes to the new cluster after an endpoint was unreachable at first and its own endpoint is gone', async () => {
    const { clerk, finish, pass } = fixture;
    secondRed.answer = down;
    secondRed.clusterId = undefined;
    await clerk.put('k', 'v');
    await pass(5000);
    secondRed.clusterId = 'red';
    await pass(5000);
    red.answer = down;
    secondRed.clusterId = 'restored';
    secondRed.answer = (request) =>
      request.kind === 'operation' ? { kind: 'put' } : { kind: 'session-opened', clientId: clientId(7) };
    await finish(clerk.put('k', 'v', { timeoutMs: 5000 }));
    expect(secondRed.count('operation')).to.be.above(0);
  });

  it('sends no more requests than calls after the first one', async () => {
    const { clerk } = fixture;
    await Promise.all([clerk.get('k'), clerk.get('k')]);
    for (let call = 3; call <= 10; call += 1) await clerk.get('k');
    expect(red.requests).to.have.lengthOf(10);
  });

  it('works with replicas that accept every request', async () => {
    for (const endpoint of fixture.endpoints) endpoint.clusterId = undefined;
    await fixture.clerk.put('k', 'v');
    red.answer = down;
    await fixture.finish(fixture.clerk.put('k', 'v'));
    expect(blue.count('operation')).to.be.above(0);
  });
});
