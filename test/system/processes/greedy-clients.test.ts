import { expect } from 'chai';
import { isExhaustive } from '../../support/run-settings.js';
import { callBesideGreedyClients } from './greedy-clients.js';

const callCount = isExhaustive ? 400 : 20;

describe('A cluster with clients that use up all they can', () => {
  it('serves a well-behaved client, and releases the memory', async () => {
    expect(await callBesideGreedyClients(callCount)).to.have.length(callCount);
  });
});
