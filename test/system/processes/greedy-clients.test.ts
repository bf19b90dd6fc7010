import { expect } from 'chai';
import { callBesideGreedyClients } from './greedy-clients.js';

const callCount = 20;

describe('A cluster with clients that use up all they can', () => {
  it('serves a well-behaved client, and releases the memory', async () => {
    expect(await callBesideGreedyClients(callCount)).to.have.length(callCount);
  });
});
