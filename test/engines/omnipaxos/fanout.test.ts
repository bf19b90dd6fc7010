import { expect } from 'chai';
import { encodeBatch } from '../../../src/replicated-log/wire.js';
import { batchOf } from '../../support/log-on-peer.js';
import { OmnipaxosLogFixture } from './fixtures.js';
import type { FakeRemote } from './fake-remote.js';

describe('the rounds of an OmniPaxos leader', () => {
  let fixture: OmnipaxosLogFixture;
  let number: number;
  beforeEach(async () => {
    fixture = new OmnipaxosLogFixture();
    number = 0;
    await fixture.lead();
  });
  afterEach(async () => {
    await fixture.log.close();
    expect(fixture.failures).to.deep.equal([]);
  });

  async function submit(origin: FakeRemote): Promise<void> {
    number += 1;
    origin.send({ kind: 'submit', number, value: encodeBatch(batchOf(origin.id, number, 'x')) });
    await fixture.settle();
  }
  /** The number of entries and the decided index in each message. */
  const receivedBy = (remote: FakeRemote) =>
    remote.of('accept-decide').map(({ values, decidedEnd }) => [values.length, decidedEnd]);

  it('reach a follower outside the majority in one message, 5 ms after the first of them', async () => {
    await submit(fixture.two);
    await fixture.afterMs(4);
    await submit(fixture.two);
    expect([fixture.peer.decidedEnd, receivedBy(fixture.three)]).to.deep.equal([2, []]);
    await fixture.afterMs(1);
    expect(receivedBy(fixture.three)).to.deep.equal([[2, 2]]);
  });

  it('reach that follower at once when it reads', async () => {
    await submit(fixture.two);
    fixture.three.send({ kind: 'read-index-request', number: 1, promised: fixture.peer.core.log.promised });
    await fixture.settle();
    expect(receivedBy(fixture.three)).to.deep.equal([[1, 1]]);
  });

  it('reach that follower before the leader truncates them', async () => {
    await submit(fixture.two);
    await Promise.all([fixture.log.truncate(0), fixture.settle()]);
    expect(receivedBy(fixture.three)).to.deep.equal([[1, 1]]);
  });

  it('rarely wait for a follower that is always slow, and then for 5 ms', async () => {
    fixture.two.answers.values = false;
    const delayed = [];
    while (number < 40) {
      await submit(fixture.two);
      if (fixture.peer.decidedEnd === number) continue;
      delayed.push(number);
      await fixture.afterMs(5);
      expect(fixture.peer.decidedEnd).to.equal(number);
      await fixture.afterMs(5);
    }
    expect(delayed).to.deep.equal([1, 6, 27]);
  });

  it('gather the batches that arrive while one is undecided', async () => {
    fixture.syncs = false;
    for (const origin of [fixture.two, fixture.three, fixture.two]) await submit(origin);
    fixture.syncs = true;
    await fixture.settle();
    expect(receivedBy(fixture.two)).to.deep.equal([
      [1, 0],
      [2, 1],
      [0, 3],
    ]);
    expect(receivedBy(fixture.three)).to.deep.equal([
      [3, 1],
      [0, 3],
    ]);
  });
});
