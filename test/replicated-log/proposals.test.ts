import { expect } from 'chai';
import { getEventListeners } from 'node:events';
import { LogError } from '../../src/replicated-log/errors.js';
import { ProposalQueue, submit } from '../../src/replicated-log/proposals.js';
import { valueOf } from '../support/paxos-values.js';
import { rejection } from '../support/rejection.js';

describe('submit', () => {
  it('does not queue a command whose signal has already aborted', async () => {
    const queue = new ProposalQueue<string>();
    const { failure } = await rejection(
      submit(queue, { command: valueOf('late'), signal: AbortSignal.abort() }, () => undefined),
      LogError,
    );
    expect(failure).to.deep.equal({ kind: 'cancelled' });
    expect(queue.commands).to.equal(0);
  });

  it('resolves with the result and removes the abort listener', async () => {
    const queue = new ProposalQueue<string>();
    const caller = new AbortController();
    let answers = 0;
    const answer = submit(
      queue,
      { command: valueOf('command'), signal: caller.signal },
      () => (answers += 1),
    );
    const [proposal] = queue.takeBatch();
    proposal?.settle({ result: 'done' });
    expect(getEventListeners(caller.signal, 'abort')).to.deep.equal([]);
    expect(await answer).to.equal('done');
    expect(answers).to.equal(1);
  });
});
