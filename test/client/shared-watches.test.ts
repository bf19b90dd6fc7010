import { expect } from 'chai';
import { WatchResponse, type WatchRequest } from '../../gen/etcdserverpb/rpc.js';
import { watchToWire } from '../../src/client/store/wire.js';
import { SharedWatches } from '../../src/client/watches/watch-service.js';
import { CallError } from '../../src/rpc/call-error.js';
import { FakeClock, turns } from '../support/fake-clock.js';
import { rejection } from '../support/rejection.js';

describe('the shared watch streams of a clerk', () => {
  let clock: FakeClock;
  let watches: SharedWatches;
  let streams: { sent: WatchRequest[]; isOpen: boolean; respond: (fields: Partial<WatchResponse>) => void }[];
  const watch = (keys = 'k') =>
    watches.open(watchToWire({ keys, fromRevision: 1 }), undefined)[Symbol.asyncIterator]();
  const pass = (seconds: number) => {
    for (let count = 0; count < seconds; count += 1) clock.advance(1000);
  };
  async function confirmed() {
    const responses = watch();
    const first = responses.next();
    streams.at(-1)!.respond({ created: true });
    await first;
    return responses;
  }

  beforeEach(() => {
    [clock, streams] = [new FakeClock(), []];
    watches = new SharedWatches({
      clock,
      logsIn: true,
      open: ({ onMessage }) => {
        const stream: (typeof streams)[number] = {
          sent: [],
          isOpen: true,
          respond: (fields) => onMessage({ ...WatchResponse.decode(Buffer.alloc(0)), ...fields }),
        };
        streams.push(stream);
        return {
          send: (request) => stream.sent.push(request),
          pendingBytes: 0,
          end: () => (stream.isOpen = false),
        };
      },
    });
  });

  it('stay open while the store responds to probes, and end when it is silent', async () => {
    const responses = await confirmed();
    for (let probes = 1; probes < 5; probes += 1) {
      pass(6);
      expect(streams[0]!.sent).to.have.length(1 + probes);
      streams[0]!.respond({ created: true, canceled: true, watchId: -1n });
    }
    expect(streams[0]!.isOpen).to.equal(true);
    pass(11);
    expect(await rejection(responses.next(), CallError)).to.include({ code: 'UNAVAILABLE' });
  });

  it('cancel a watch whose consumer is far behind, and resume it after the last change that it has kept', async () => {
    const responses = await confirmed();
    const { sent, respond } = streams[0]!;
    for (const revision of [1n, 2n, 3n, 4n]) {
      const kv = { key: Buffer.from('k'), value: Buffer.alloc(50e6), modRevision: revision };
      respond({ header: { revision }, events: [{ kv }] } as Partial<WatchResponse>);
    }
    expect(sent.map(({ requestUnion }) => requestUnion!.$case)).to.deep.equal([
      'createRequest',
      'cancelRequest',
    ]);
    await responses.next();
    await responses.next();
    void responses.next();
    await turns();
    expect(sent[2]!.requestUnion!.value).to.include({ startRevision: 3n });
  });

  it('give a stream of its own to a watch with a long key, and to one that was not confirmed', async () => {
    for (let count = 0; count < 8; count += 1) await confirmed();
    const unconfirmed = watch('down').next();
    pass(5);
    await rejection(unconfirmed, CallError);
    for (const key of ['down', 'k'.repeat(5e6)]) void watch(key).next();
    expect(streams).to.have.length(10);
  });

  for (const cause of ['its token has expired', 'it waits for an earlier watch'])
    it(`keep running watches, and put no new one on a stream if ${cause}`, async () => {
      for (let count = 0; count < 8; count += 1) await confirmed();
      const failures: unknown[] = [];
      const begin = (count: number) =>
        Array.from(
          { length: count },
          () =>
            void watch()
              .next()
              .catch((error: unknown) => failures.push(error)),
        );
      begin(16);
      expect(streams).to.have.length(8);
      if (cause.includes('token'))
        for (const { respond } of streams)
          respond({ created: true, canceled: true, cancelReason: 'invalid auth token' });
      else pass(2);
      await turns();
      expect(failures).to.have.length(8);
      begin(8);
      expect(streams.filter(({ isOpen }) => isOpen)).to.have.length(16);
    });
});
