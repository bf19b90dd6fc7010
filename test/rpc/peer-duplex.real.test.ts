import { status } from '@grpc/grpc-js';
import { expect } from 'chai';
import { OmniPaxosPeerServiceService as definition } from '../../gen/synod/omnipaxos/v1/omnipaxos.js';
import { exchangeCodec } from '../../src/engines/omnipaxos/wire.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { PeerRefusal, type RefusalCause } from '../../src/replicated-log/peer-registry.js';
import { clientCancelled } from '../../src/rpc/call-error.js';
import type { ByteStreamEvents } from '../../src/rpc/call.js';
import { connectionLimits } from '../../src/rpc/connect.js';
import { freePorts } from '../support/free-ports.js';
import { numbered, PeerStreams, sleep, statusOf, untilTrue, Wire } from '../support/peer-streams.js';
import { hangLimitMs } from '../support/run-settings.js';

const { silenceMs } = connectionLimits;

describe('peerDuplex and servePeerDuplex', () => {
  let streams: PeerStreams;

  beforeEach(async () => {
    streams = await PeerStreams.open();
  });

  afterEach(() => streams.close());

  it('deliver messages with headers, in order, in both directions', async () => {
    streams.onAccept = (end) => {
      end.onFrame = ({ body }) => end.send(...body);
    };
    const near = streams.dial();
    for (let number = 0; number < 600; number += 2) near.send(numbered(number), numbered(number + 1));
    const expected = Array.from({ length: 600 }, (_, number) => number);
    await untilTrue('all messages are returned', () => near.numbers.length === 600);
    expect(near.numbers).to.deep.equal(expected);
    expect(streams.accepted[0]!.numbers).to.deep.equal(expected);
    expect(streams.accepted[0]!.frames).to.have.length(300);
    expect(streams.accepted[0]!.frames[7]!.header).to.deep.include({
      from: 1,
      to: 2,
      incarnation: streams.dialing.incarnation,
    });
    expect(near.frames[7]!.header).to.deep.include({
      from: 2,
      to: 1,
      incarnation: streams.serving.incarnation,
    });
    expect([near.ends, streams.accepted[0]!.ends]).to.deep.equal([[], []]);
    expect([near.stream.pendingBytes, streams.accepted[0]!.stream.pendingBytes]).to.deep.equal([0, 0]);
  });

  it('open independent streams', async () => {
    const [first, second] = [streams.dial(), streams.dial()];
    first.send(numbered(1));
    await untilTrue('the first stream has a message', () => streams.accepted[0]?.frames.length === 1);
    second.send(numbered(2));
    await untilTrue('the second stream has a message', () => streams.accepted[1]?.frames.length === 1);
    first.stream.end();
    await untilTrue('the first stream has ended', () => streams.accepted[0]!.ends.length === 1);
    streams.accepted[1]!.send(numbered(3));
    await untilTrue('the second stream delivers a message', () => second.numbers.includes(3));
    expect(streams.accepted.map(({ numbers }) => numbers)).to.deep.equal([[1], [2]]);
  });

  describe('when a stream ends', () => {
    it('report an end by the client to the server only', async () => {
      const { near, far } = await streams.connected();
      near.stream.end();
      near.stream.end();
      near.send(numbered(1));
      await untilTrue('the other side has ended', () => far.ends.length > 0);
      await sleep(30);
      expect(far.end.code).to.equal('CANCELLED');
      expect(far.frames).to.have.length(1);
      expect(near.ends).to.deep.equal([]);
    });

    it('report an end by the server to the client only', async () => {
      const { near, far } = await streams.connected();
      far.stream.end();
      far.stream.end();
      await untilTrue('the other side has ended', () => near.ends.length > 0);
      await sleep(30);
      expect(near.ends).to.deep.equal([undefined]);
      expect(far.ends).to.deep.equal([]);
    });

    it('treat a half-closed stream as cancelled', async () => {
      const stream = streams.dialRaw();
      stream.resume();
      stream.end();
      expect((await statusOf(stream)).code).to.equal(status.CANCELLED);
      expect(streams.accepted[0]!.end.code).to.equal('CANCELLED');
    });

    it('deliver no message after the end, on either side', async () => {
      for (const which of ['near', 'far'] as const) {
        const ends = await streams.connected();
        const [ending, other] = which === 'near' ? [ends.near, ends.far] : [ends.far, ends.near];
        ending.onFrame = () => ending.stream.end();
        for (let number = 1; number < 50; number += 1) other.send(numbered(number));
        await untilTrue('the other side has ended', () => other.ends.length === 1);
        expect(ending.numbers).to.deep.equal([0, 1]);
        expect(ending.ends).to.deep.equal([]);
      }
    });

    it('ignore later events of the call', async () => {
      let events!: ByteStreamEvents;
      const open = (_path: string, given: ByteStreamEvents) => {
        events = given;
        return { cancel: () => undefined, write: () => undefined };
      };
      const direct = { open, close: () => undefined };
      const near = streams.dial(Object.assign(streams.channelTo(streams.port), { direct }));
      const frame = definition.exchange.responseSerialize(
        exchangeCodec.write(streams.serving.envelope(replicaId(1), [numbered(1)])),
      );
      events.onMessage(frame);
      near.stream.end();
      events.onMessage(frame);
      events.onEnd(undefined);
      events.onEnd(clientCancelled());
      await sleep(1);
      expect([near.numbers, near.ends]).to.deep.equal([[1], []]);
    });

    it('end both sides if the server is killed', async () => {
      const { near, far } = await streams.connected();
      void streams.server.close(0);
      await untilTrue('both sides have ended', () => near.ends.length + far.ends.length === 2);
      expect(near.end.code).to.be.oneOf(['UNAVAILABLE', 'CANCELLED']);
      expect(far.end.code).to.equal('CANCELLED');
      near.send(numbered(1));
      far.send(numbered(1));
      expect([near.stream.pendingBytes, far.stream.pendingBytes]).to.deep.equal([0, 0]);
    });

    it('keep the stream open during the grace period of a shutdown', async () => {
      const { near, far } = await streams.connected();
      const closing = streams.server.close(hangLimitMs);
      await sleep(30);
      far.send(numbered(1));
      await untilTrue('the stream still delivers messages', () => near.numbers.includes(1));
      expect(near.ends).to.deep.equal([]);
      near.stream.end();
      await closing;
    });

    it('end both sides after the grace period of a shutdown', async () => {
      const { near, far } = await streams.connected();
      await streams.server.close(50);
      await untilTrue('both sides have ended', () => near.ends.length + far.ends.length === 2);
      expect(near.end.code).to.be.oneOf(['UNAVAILABLE', 'CANCELLED']);
    });

    it('end both sides if the connection breaks', async () => {
      const wire = streams.keep(await Wire.to(streams.port));
      const { near, far } = await streams.connected(streams.channelTo(wire.port));
      wire.break();
      await untilTrue('both sides have ended', () => near.ends.length + far.ends.length === 2);
      expect(near.end.code).to.equal('UNAVAILABLE');
      expect(far.end.code).to.equal('CANCELLED');
    });

    it('end the client side soon after the network has failed, and its channel connects again', async () => {
      const wire = streams.keep(await Wire.to(streams.port));
      const channel = streams.channelTo(wire.port);
      const { near } = await streams.connected(channel);
      wire.dropAll();
      const droppedAtMs = performance.now();
      // The product counts runs of a timer, so a timer of the same period measures it on any machine.
      let checkCount = 0;
      const checks = setInterval(() => (checkCount += near.ends.length === 0 ? 1 : 0), silenceMs / 5);
      near.send(numbered(1));
      await untilTrue('the client side has ended', () => near.ends.length === 1).finally(() =>
        clearInterval(checks),
      );
      expect(performance.now() - droppedAtMs).to.be.at.least(silenceMs / 2);
      expect(checkCount, 'fifths of the limit for silence').to.be.at.most(15);
      expect(near.end.code).to.equal('UNAVAILABLE');
      wire.deliverAgain();
      const next = await streams.connected(channel);
      await sleep(2 * silenceMs);
      expect(next.near.ends, 'pings keep an idle connection open').to.deep.equal([]);
    });

    it('end the client side with UNAVAILABLE if the server is down', async () => {
      const [closedPort = 0] = await freePorts(1);
      const near = streams.dial(streams.channelTo(closedPort));
      near.send(numbered(1));
      expect(near.ends).to.deep.equal([]);
      await untilTrue('the stream has ended', () => near.ends.length > 0);
      expect(near.end.code).to.equal('UNAVAILABLE');
      expect(near.stream.pendingBytes).to.equal(0);
    });

    it('report a closed channel in a later turn', async () => {
      const channel = streams.channelTo(streams.port);
      channel.close();
      const near = streams.dial(channel);
      near.send(numbered(1));
      near.stream.end();
      const other = streams.dial(channel);
      expect(other.ends).to.deep.equal([]);
      await untilTrue('the stream has ended', () => other.ends.length > 0);
      expect(other.end.message).to.include('shut down');
      expect(near.ends).to.deep.equal([]);
    });
  });

  it('keep a stream open after its channel is closed', async () => {
    const channel = streams.channelTo(streams.port);
    const { near, far } = await streams.connected(channel);
    channel.close();
    await sleep(50);
    expect([near.ends, far.ends]).to.deep.equal([[], []]);
    near.send(numbered(1));
    await untilTrue('the stream delivers messages', () => far.numbers.includes(1));
    near.stream.end();
    await untilTrue('the server side has ended', () => far.ends.length === 1);
  });

  describe('when a peer refuses', () => {
    const refusals: readonly (readonly [RefusalCause, string, string])[] = [
      ['closed', 'UNAVAILABLE', 'NOT_PROPOSED'],
      ['not-introduced', 'UNAVAILABLE', 'NOT_PROPOSED'],
      ['garbled', 'INVALID_ARGUMENT', 'BAD_REQUEST'],
      ['changed-incarnation', 'FAILED_PRECONDITION', 'CHANGED_INCARNATION'],
      ['wrong-cluster', 'FAILED_PRECONDITION', 'PEER_REFUSED'],
    ];

    for (const [cause, code, reason] of refusals) {
      const refusal = new PeerRefusal(cause, `refused as ${cause}`);
      const recorded = code === 'FAILED_PRECONDITION' ? `rejected by replica 2: refused as ${cause}` : '';

      it(`end both sides with ${code} if a message is refused as ${cause}`, async () => {
        streams.onAccept = (end) => {
          end.onFrame = () => {
            throw refusal;
          };
        };
        const near = streams.dial();
        near.send(numbered(1));
        near.send(numbered(2));
        await untilTrue('the client side has ended', () => near.ends.length === 1);
        expect(near.end).to.deep.equal({ code, reason, message: `refused as ${cause}` });
        expect(streams.accepted[0]!.end).to.deep.equal(near.end);
        expect(streams.accepted[0]!.frames).to.have.length(1);
        expect(streams.dialing.peer(replicaId(2)).refusal).to.equal(recorded);
      });

      it(`end the client side with ${code} if the server ends the stream as ${cause}`, async () => {
        const { near, far } = await streams.connected();
        far.stream.end(refusal);
        await untilTrue('the client side has ended', () => near.ends.length === 1);
        expect(near.end).to.deep.equal({ code, reason, message: `refused as ${cause}` });
        expect(far.ends).to.deep.equal([]);
        expect(streams.dialing.peer(replicaId(2)).refusal).to.equal(recorded);
      });
    }

    it('count the peer as active again after its next message', async () => {
      streams.dialing.acceptHeader(streams.serving.envelope(replicaId(1), undefined).header);
      streams.dialing.markRefusing(replicaId(2), 'earlier');
      expect(streams.dialing.countActive(1000)).to.equal(1);
      await streams.connected();
      expect(streams.dialing.countActive(1000)).to.equal(2);
    });

    it('cancel the stream if the client refuses a message', async () => {
      const { near, far } = await streams.connected();
      near.onFrame = () => {
        throw new PeerRefusal('changed-incarnation', 'another incarnation');
      };
      far.send(numbered(1));
      far.send(numbered(2));
      await untilTrue('both sides have ended', () => near.ends.length + far.ends.length === 2);
      expect(near.end).to.deep.include({ code: 'FAILED_PRECONDITION', reason: 'CHANGED_INCARNATION' });
      expect(near.numbers).to.deep.equal([0, 1]);
      expect(far.end.code).to.equal('CANCELLED');
      expect(streams.dialing.peer(replicaId(2)).refusal).to.equal('');
    });

    it('convert any other error to INTERNAL', async () => {
      const { near, far } = await streams.connected();
      far.onFrame = () => {
        throw new TypeError('oops');
      };
      near.send(numbered(1));
      await untilTrue('both sides have ended', () => near.ends.length + far.ends.length === 2);
      expect(near.end).to.deep.include({ code: 'INTERNAL', message: 'internal error: oops' });
      expect(far.end).to.deep.equal(near.end);
    });
  });
});
