import { expect } from 'chai';
import { OmniPaxosPeerServiceService as definition } from '../../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import { exchangeCodec } from '../../../../src/engines/omnipaxos/wire.js';
import { CallError } from '../../../../src/rpc/call-error.js';
import { seededRandom } from '../../../../src/runtime/random.js';
import { filled, numbered, PeerStreams, sleep, type End } from '../../../support/peer-streams.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { Lane } from '../faulty-stream.js';
import { StreamFaults } from '../stream-faults.js';
import { eventually } from '../wait-until.js';
import { EchoService } from './echo-service.js';

const bytesOf = (ends: readonly End[]): number =>
  ends
    .flatMap(({ frames }) => frames)
    .reduce((sum, frame) => sum + definition.exchange.requestSerialize(exchangeCodec.write(frame)).length, 0);

describe('the faults of links that keep streams open', () => {
  /** Server 0 is the one that dials, and server 1 the one that serves. */
  let streams: PeerStreams;
  let faults: StreamFaults;

  beforeEach(async () => {
    faults = new StreamFaults(3, seededRandom(7));
    streams = await PeerStreams.open((path) => faults.injectFaultAt(1)(path));
  });

  afterEach(() => {
    faults.heal();
    streams.close();
  });

  it('touch nothing while there are none, and count what is sent both ways', async () => {
    const { near, far } = await streams.connected();
    for (let number = 1; number <= 99; number += 3) {
      near.send(numbered(number), numbered(number + 1), numbered(number + 2));
      far.send(filled(1000));
    }
    await eventually('all have come', () => near.frames.length === 34 && far.numbers.length === 100);
    expect(far.numbers).to.deep.equal(Array.from({ length: 100 }, (_, number) => number));
    expect(faults.sent(0, 1)).to.deep.equal({ messages: 100, bytes: bytesOf([far]) });
    expect(faults.sent(1, 0)).to.deep.equal({ messages: 34, bytes: bytesOf([near]) });
    expect(faults.sent(0, 2)).to.deep.equal({ messages: 0, bytes: 0 });
    expect(faults.traffic).to.deep.equal({ messages: 134, bytes: bytesOf([near, far]) });
    expect(faults.rpcCount).to.equal(67);
  });

  for (const [how, cut] of [
    ['both ways', () => faults.cut(0, 1)],
    ['there', () => faults.cutOneWay(0, 1)],
    ['back', () => faults.cutOneWay(1, 0)],
  ] as const) {
    it(`fail streams at once when their link is cut ${how}, and new ones until it is mended`, async () => {
      const { near, far } = await streams.connected();
      faults.cut([0, 1], 2);
      await sleep(20);
      expect([near.ends, far.ends]).to.deep.equal([[], []]);
      cut();
      far.send(numbered(1));
      await eventually('both ends are notified', () => near.ends.length + far.ends.length === 2);
      expect(near.end).to.deep.include({ code: 'UNAVAILABLE', message: 'the link is cut' });
      expect(near.frames).to.have.length(1);
      const refused = streams.dial();
      refused.send(numbered(2));
      expect(refused.ends).to.deep.equal([]);
      await eventually('a new one fails', () => refused.ends.length === 1);
      expect(refused.end.code).to.equal('UNAVAILABLE');
      faults.link(0, 1);
      await streams.connected();
    });
  }

  it('swallow what is sent over a cut link, each way by itself, and nothing else', async () => {
    faults.mode = 'black-hole';
    const { near, far } = await streams.connected();
    const exchange = async (number: number) => {
      near.send(numbered(number));
      far.send(numbered(number));
      const isSent = () => [faults.sent(0, 1), faults.sent(1, 0)].every(({ messages }) => messages > number);
      await eventually('both are on the link', isSent);
    };
    faults.cut(1, 0);
    await exchange(1);
    faults.link(0, 1);
    await exchange(2);
    faults.cutOneWay(0, 1);
    await exchange(3);
    faults.heal();
    faults.cutOneWay(1, 0);
    await exchange(4);
    faults.heal();
    await exchange(5);
    await eventually('the last has come', () => far.numbers.includes(5) && near.numbers.includes(5));
    expect(far.numbers).to.deep.equal([0, 2, 4, 5]);
    expect(near.numbers).to.deep.equal([0, 2, 3, 5]);
    expect([near.ends, far.ends]).to.deep.equal([[], []]);
    expect(faults.tally.check()).to.equal('cut 4');
    expect([near.stream.pendingBytes, far.stream.pendingBytes]).to.deep.equal([0, 0]);
    expect([faults.sent(0, 1).messages, faults.sent(1, 0).messages]).to.deep.equal([6, 6]);
  });

  it('show no progress for the bytes that they swallow', async () => {
    faults.mode = 'black-hole';
    const { near, far } = await streams.connected();
    const deliveredBytes = ({ stream }: End) => stream.progress!()!.deliveredBytes;
    faults.cutOneWay(0, 1);
    const nearBefore = deliveredBytes(near);
    const farBefore = deliveredBytes(far);
    // A connection sends a receipt if bytes keep arriving while it has nothing to send.
    for (let frame = 0; frame < 3; frame += 1) {
      near.send(filled(5000));
      await sleep(50);
    }
    await eventually('they are on the link', () => faults.sent(0, 1).messages === 4);
    faults.heal();
    expect(deliveredBytes(far)).to.equal(farBefore);
    expect(deliveredBytes(near), 'only responses to pings').to.be.below(nearBefore + 5000);
    near.send(filled(5000));
    await eventually('the link carries', () => far.frames.length === 2);
    expect(deliveredBytes(far)).to.be.within(farBefore + 5000, farBefore + 10_000);
  });

  /** What comes of a frame that is delayed, if this happens to its link before and after it is sent. */
  const arrivals = async (before: 'open' | 'cut', after: 'open' | 'cut'): Promise<number[]> => {
    const delayMs = 5;
    const arrived: number[] = [];
    let state = before;
    const link = { isOpen: () => state === 'open', meet: (left: Buffer) => ({ left, delayMs }) };
    const lane = new Lane(link, (frame) => arrived.push(...frame));
    lane.put(Buffer.of(1));
    state = after;
    // Timers fire in the order of their times, however late they are.
    await sleep(10 * delayMs);
    state = 'open';
    lane.put(Buffer.of(2));
    await eventually('the link carries', () => arrived.includes(2));
    return arrived;
  };

  it('swallow what is on its way when the link is cut', async () => {
    expect(await arrivals('open', 'open')).to.deep.equal([1, 2]);
    expect(await arrivals('open', 'cut')).to.deep.equal([2]);
  });

  it('swallow what was sent while the link was cut, also if it is mended before it would have come', async () => {
    expect(await arrivals('cut', 'open')).to.deep.equal([2]);
  });

  it('carry a stream that was opened over a cut link once it is mended', async () => {
    faults.mode = 'black-hole';
    faults.cut(0, 1);
    const near = streams.dial();
    near.send(numbered(1));
    await eventually('it is on the link', () => faults.sent(0, 1).messages === 1);
    faults.heal();
    near.send(numbered(2));
    await eventually('it carries', () => streams.accepted[0]?.numbers.length === 1);
    expect(streams.accepted[0]!.numbers).to.deep.equal([2]);
    expect(near.ends).to.deep.equal([]);
  });

  for (const which of ['dialing', 'serving'] as const) {
    it(`hides the end of the ${which} side until the link is healed`, async () => {
      faults.mode = 'black-hole';
      const { near, far } = await streams.connected();
      const [ending, other] = which === 'dialing' ? [near, far] : [far, near];
      faults.cut(0, 1);
      ending.stream.end();
      await sleep(50);
      expect(other.ends).to.deep.equal([]);
      faults.heal();
      await eventually('the other end is notified', () => other.ends.length === 1);
      expect(ending.ends).to.deep.equal([]);
    });
  }

  it('delay frames in their order and lose every tenth message, the same ones from the same seed', async () => {
    const loaded = async (seed: number, isAnswered: boolean) => {
      faults = new StreamFaults(2, seededRandom(seed));
      const { near, far } = await streams.connected();
      faults.setUnreliable(true);
      const delaysMs: number[] = [];
      const sentMs = performance.now();
      near.onFrame = far.onFrame = () => delaysMs.push(performance.now() - sentMs);
      const load = async (end: End, isSent: () => boolean) => {
        for (let number = 1; number <= 400; number += 2) end.send(numbered(number), numbered(number + 1));
        await eventually('all are sent', isSent);
      };
      if (isAnswered) await load(far, () => faults.sent(1, 0).messages === 401);
      await load(near, () => faults.sent(0, 1).messages === 401);
      faults.setUnreliable(false);
      for (const end of [near, far]) end.send(numbered(401));
      const isOver = () => near.numbers.at(-1) === 401 && far.numbers.at(-1) === 401;
      await eventually('all have come', isOver);
      expect(Math.max(...delaysMs)).to.be.above(20);
      return { there: far.numbers, back: near.numbers };
    };
    const first = await loaded(3, true);
    const alone = await loaded(3, false);
    const other = await loaded(4, true);
    for (const numbers of [first.there, first.back]) {
      expect(numbers).to.deep.equal([...numbers].sort((left, right) => left - right));
      expect(numbers.length).to.be.within(335, 385);
    }
    expect(first.there).to.not.deep.equal(first.back);
    expect(alone.there).to.deep.equal(first.there);
    expect(other.there).to.not.deep.equal(first.there);
  });

  it('do not hold a frame back for the delays of those before it', async () => {
    const [frameCount, delayMs] = [300, 20];
    let delivered = 0;
    const link = { isOpen: () => true, meet: (left: Buffer) => ({ left, delayMs }) };
    const lane = new Lane(link, () => (delivered += 1));
    for (let frame = 0; frame < frameCount; frame += 1)
      await new Promise<void>((onSent) => lane.put(Buffer.alloc(1), onSent));
    expect(delivered, 'frames delivered before the last one is sent').to.equal(0);
    // Timers fire in the order of their times, however late they are.
    await sleep(3 * delayMs);
    expect(delivered).to.equal(frameCount);
  });

  describe('by which links they cut', () => {
    const open = (model: StreamFaults): string[] => {
      const servers = Array.from({ length: model.serverCount }, (_, server) => server);
      return servers.flatMap((source) =>
        servers
          .filter((to) => to !== source && model.isOpen(source, to))
          .map((destination) => `${source}${destination}`),
      );
    };

    it('take servers one by one or as sets', () => {
      const model = new StreamFaults(4, seededRandom(1));
      model.cut([0, 1], [2, 3]);
      expect(open(model)).to.deep.equal(['01', '10', '23', '32']);
      model.link(1, 2);
      expect(open(model)).to.deep.equal(['01', '10', '12', '21', '23', '32']);
      model.isolate([0, 1]);
      expect(open(model)).to.deep.equal(['23', '32']);
      model.heal();
      expect(open(model)).to.have.length(12);
      model.cutOneWay(3, [0, 1, 2, 3]);
      expect(open(model)).to.have.length(9);
      model.isolate(2);
      expect(open(model)).to.deep.equal(['01', '03', '10', '13']);
      expect(model.isOpen(2, 2)).to.equal(true);
    });

    it('know no server that is not there', () => {
      const model = new StreamFaults(2, seededRandom(1));
      expect(() => model.cut(0, 2)).to.throw(RangeError, 'to server 2');
      expect(() => model.isOpen(-1, 0)).to.throw(RangeError);
    });
  });

  it('count a unary call as two messages, and cut and lose it whole', async () => {
    const service = await EchoService.start(faults.injectFaultAt(1));
    const echo = service.connectPeer(0);
    const codeOf = (text: string, timeoutMs = hangLimitMs): Promise<string> =>
      echo(text, { timeoutMs }).then(
        () => 'OK',
        (error: unknown) => (error instanceof CallError ? error.code : String(error)),
      );
    expect(await codeOf('passes')).to.equal('OK');
    expect([faults.sent(0, 1), faults.sent(1, 0)]).to.deep.equal([
      { messages: 1, bytes: 0 },
      { messages: 1, bytes: 0 },
    ]);
    faults.cutOneWay(1, 0);
    expect(await codeOf('cut')).to.equal('UNAVAILABLE');
    faults.mode = 'black-hole';
    expect(await codeOf('swallowed', 50)).to.equal('DEADLINE_EXCEEDED');
    await eventually('it is on the link', () => faults.rpcCount === 3);
    faults.heal();
    faults.setUnreliable(true);
    const codes: string[] = [];
    for (let call = 0; call < 120; call += 1) codes.push(await codeOf('tried'));
    const answered = codes.filter((code) => code === 'OK').length;
    const executed = service.executed.filter((text) => text === 'tried').length;
    expect(codes.filter((code) => code === 'UNAVAILABLE').length).to.equal(120 - answered);
    expect(executed).to.be.within(95, 118);
    expect(answered).to.be.within(80, executed - 3);
    expect(new Set(service.executed)).to.deep.equal(new Set(['passes', 'tried']));
    expect(faults.rpcCount).to.equal(123);
    expect(() => faults.tally.check(), 'only frames are delayed').to.throw(
      'a fault has hit no message: delay',
    );
    await service.close();
  });
});
