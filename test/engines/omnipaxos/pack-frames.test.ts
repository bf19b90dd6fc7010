import { expect } from 'chai';
import * as fc from 'fast-check';
import { ExchangeRequest } from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import { packFrames } from '../../../src/engines/omnipaxos/connections.js';
import type { Message } from '../../../src/engines/omnipaxos/messages.js';
import { exchangeCodec } from '../../../src/engines/omnipaxos/wire.js';
import { limits } from '../../../src/replicated-log/limits.js';
import { ballotOf } from '../../support/paxos-values.js';
import { headerOf } from '../../support/registries.js';
import { acceptDecideOf } from './omnipaxos-machine.js';

const low = ballotOf(1, 1);
const accepted = (acceptedEnd: number, ballot = low): Message => ({ kind: 'accepted', ballot, acceptedEnd });
const numbered = (number: number): Message => ({ kind: 'confirm', ballot: low, number });
const filled = (bytes: number): Message => ({
  ...acceptDecideOf(low, 1, 1, 0, []),
  values: [new Uint8Array(bytes)],
});
const mebibyte = 1024 * 1024;

describe('packFrames', () => {
  it('returns no frame for no messages and one frame for small messages', () => {
    expect(packFrames([])).to.deep.equal([]);
    const messages = [numbered(1), numbered(2), numbered(3)];
    expect(packFrames(messages)).to.deep.equal([messages]);
  });

  it('omits an Accepted that the next message supersedes', () => {
    const higher = ballotOf(2, 1);
    expect(packFrames([accepted(1), accepted(2), accepted(3)])).to.deep.equal([[accepted(3)]]);
    for (const messages of [
      [accepted(1), accepted(2, higher)],
      [accepted(1), numbered(1), accepted(2)],
      [accepted(3), numbered(1)],
    ]) {
      expect(packFrames(messages)).to.deep.equal([messages]);
    }
  });

  it('gives a large message a frame of its own', () => {
    const frames = packFrames([numbered(1), filled(3 * mebibyte), numbered(2)]);
    expect(frames.map((frame) => frame.map(({ kind }) => kind))).to.deep.equal([
      ['confirm'],
      ['accept-decide'],
      ['confirm'],
    ]);
  });

  it('keeps the order of all messages and the size limit of a peer message', async () => {
    const message = fc.oneof(
      fc.nat(100).map(numbered),
      fc.constantFrom(1, 1000, mebibyte / 2, mebibyte, 2 * mebibyte).map(filled),
    );
    await fc.assert(
      fc.property(fc.array(message, { maxLength: 12 }), (messages) => {
        const frames = packFrames(messages);
        expect(frames.flat()).to.deep.equal(messages);
        for (const body of frames) {
          expect(body).to.have.length.above(0);
          const request = exchangeCodec.write({ header: headerOf(), body });
          expect(ExchangeRequest.encode(request).finish().length).to.be.below(limits.peerMessageBytes);
        }
        frames.slice(1).forEach(([first], index) => {
          const together = [...(frames[index] ?? []), ...(first === undefined ? [] : [first])];
          expect(bytesOf(together), 'the next message would have fitted').to.be.above(2 * mebibyte);
        });
      }),
      { numRuns: 60 },
    );
  });
});

const bytesOf = (messages: readonly Message[]): number =>
  messages.reduce(
    (sum, message) =>
      sum + ('values' in message ? message.values.reduce((all, { length }) => all + length, 0) : 0),
    0,
  );
