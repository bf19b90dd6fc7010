import { status } from '@grpc/grpc-js';
import { expect } from 'chai';
import type { ServerHttp2Stream } from 'node:http2';
import { OmniPaxosPeerServiceService as definition } from '../../gen/synod/omnipaxos/v1/omnipaxos.js';
import { exchangeCodec } from '../../src/engines/omnipaxos/wire.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { PeerRefusal } from '../../src/replicated-log/peer-registry.js';
import {
  filled,
  PeerStreams,
  prefixed,
  sleep,
  statusOf,
  untilTrue,
  type End,
} from '../support/peer-streams.js';

describe('frames of peerDuplex and servePeerDuplex', () => {
  let streams: PeerStreams;

  beforeEach(async () => {
    streams = await PeerStreams.open();
  });

  afterEach(() => streams.close());

  describe('with invalid bytes', () => {
    const header = () => exchangeCodec.write(streams.dialing.envelope(replicaId(2), [])).header;
    const garbled: readonly (readonly [string, () => Buffer])[] = [
      ['do not decode', () => Buffer.from([0x0a, 5, 0x6b])],
      ['have no header', () => Buffer.alloc(0)],
      [
        'have a message of unknown kind',
        () =>
          Buffer.from(
            definition.exchange.requestSerialize({ header: header(), messages: [{ kind: undefined }] }),
          ),
      ],
    ];

    for (const [what, frame] of garbled) {
      it(`end the stream and count a refusal at the server if they ${what}`, async () => {
        const stream = streams.dialRaw();
        stream.resume();
        const ended = statusOf(stream);
        stream.write(frame());
        stream.write(frame());
        expect((await ended).code).to.equal(status.INVALID_ARGUMENT);
        expect(streams.serving.refusals.get('garbled')).to.equal(1);
        expect(streams.accepted[0]!.end).to.deep.include({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST' });
        expect(streams.accepted[0]!.frames).to.deep.equal([]);
      });

      it(`end the stream and count a refusal at the client if they ${what}`, async () => {
        let isCancelled = false;
        const near = await streams.dialRawServer((stream) => {
          stream.on('aborted', () => (isCancelled = true));
          stream.write(prefixed(frame()));
          stream.write(prefixed(frame()));
        });
        await untilTrue('the client side has ended', () => near.ends.length > 0);
        await untilTrue('the peer sees the cancellation', () => isCancelled);
        expect(near.end).to.deep.include({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST' });
        expect(near.frames).to.deep.equal([]);
        expect(streams.dialing.refusals.get('garbled')).to.equal(1);
        expect(streams.dialing.peer(replicaId(2)).refusal).to.not.equal('');
      });
    }
  });

  describe('with a receiver that does not read', () => {
    const frameBytes = 100_000;
    const frames = 100;
    const sentBytes = frameBytes * frames;

    const fill = (end: End) => {
      for (let frame = 0; frame < frames; frame += 1) end.send(filled(frameBytes));
    };

    /** A client that pauses after its first frame. Before the first frame, grpc-js ignores `pause`. */
    const pausedAtOnce = async () => {
      const stream = streams.dialRaw();
      await new Promise<void>((resolve) => {
        stream.once('data', () => {
          stream.pause();
          resolve();
        });
      });
      await sleep(200);
      return stream;
    };

    it('are counted as pending at the client until the server reads', async () => {
      let peer: ServerHttp2Stream | undefined;
      const near = await streams.dialRawServer((stream) => (peer = stream));
      fill(near);
      expect(near.stream.pendingBytes).to.be.within(sentBytes, sentBytes + frames * 200);
      await untilTrue('the server has the stream', () => peer !== undefined);
      await sleep(200);
      expect(near.stream.pendingBytes).to.be.above(sentBytes / 2);
      let readBytes = 0;
      peer!.on('data', (frame: Buffer) => (readBytes += frame.length));
      await untilTrue('nothing is pending', () => near.stream.pendingBytes === 0);
      await untilTrue('all bytes have arrived', () => readBytes >= sentBytes);
      expect(near.ends).to.deep.equal([]);
    });

    it('are counted as pending at the server until the client reads', async () => {
      streams.onAccept = fill;
      const stream = await pausedAtOnce();
      expect(streams.accepted[0]!.stream.pendingBytes).to.be.above(sentBytes / 2);
      let readBytes = 0;
      stream.on('data', (frame: Buffer) => (readBytes += frame.length));
      stream.resume();
      await untilTrue('nothing is pending', () => streams.accepted[0]!.stream.pendingBytes === 0);
      await untilTrue('all bytes have arrived', () => readBytes >= sentBytes - frameBytes);
      stream.cancel();
    });

    it('are dropped when the stream ends', async () => {
      streams.onAccept = fill;
      const stream = await pausedAtOnce();
      const ended = statusOf(stream);
      const [far] = streams.accepted;
      far!.stream.end(new PeerRefusal('closed', 'too slow'));
      expect(far!.stream.pendingBytes).to.equal(0);
      const late = exchangeCodec.write(streams.dialing.envelope(replicaId(2), [filled(10)]));
      for (let frame = 0; frame < 5; frame += 1) stream.write(definition.exchange.requestSerialize(late));
      await sleep(50);
      let readBytes = 0;
      stream.on('data', (frame: Buffer) => (readBytes += frame.length));
      stream.resume();
      expect(await ended).to.deep.include({ code: status.UNAVAILABLE, details: 'too slow' });
      expect(readBytes).to.be.below(sentBytes / 2);
      expect([far!.frames, far!.ends]).to.deep.equal([[], []]);
    });
  });
});
