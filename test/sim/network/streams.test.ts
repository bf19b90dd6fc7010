import { expect } from 'chai';
import { remoteDuplex } from '../../../src/sim/network/streams.js';
import { BareSimulation } from '../bare-simulation.js';

describe('a simulated stream', () => {
  it('keeps the order of its messages if the link is cut while one is on its way', async () => {
    const simulation = new BareSimulation();
    const { network } = simulation;
    const callee = simulation.process('two');
    const received: number[] = [];
    const events = { onMessage: (message: number) => void received.push(message), onEnd: () => undefined };
    const stream = remoteDuplex<number>({
      ...{
        network,
        from: 'one',
        to: 'two',
        name: 'numbers',
        caller: simulation.process(),
        callee: () => callee,
      },
      accept: () => events,
      loss: 'stream',
    })(events);
    stream.send(1);
    const heal = network.block('one', 'two');
    stream.send(2);
    await simulation.pass(50);
    heal();
    await simulation.settle();
    expect(received).to.deep.equal([1, 2]);
  });

  it('breaks at a message that is too large for the link, and delivers nothing from there on', async () => {
    const simulation = new BareSimulation();
    const { network } = simulation;
    const callee = simulation.process('two');
    const received: string[] = [];
    const stream = remoteDuplex<string>({
      network,
      from: 'one',
      to: 'two',
      name: 'words',
      caller: simulation.process(),
      callee: () => callee,
      accept: () => ({ onMessage: (message) => void received.push(message), onEnd: () => undefined }),
      loss: 'stream',
    })({ onMessage: () => undefined, onEnd: () => void received.push('end') });
    network.loseLargePackets('two', 1450);
    for (const message of ['before', 'x'.repeat(2000), 'after']) stream.send(message);
    await simulation.settle();
    expect(received).to.deep.equal(['before', 'end']);
  });
});
