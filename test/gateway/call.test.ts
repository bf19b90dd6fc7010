import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { WatchResponse } from '../../gen/etcdserverpb/rpc.js';
import { routesOf } from '../../src/api/etcd/http-routes.js';
import { GatewayCall } from '../../src/gateway/call.js';
import { ResponseRoom } from '../../src/gateway/response-room.js';
import type { HttpExchange } from '../../src/grpc-server/http-exchange.js';
import { ReceivedMetadata } from '../../src/grpc-server/metadata.js';
import { EvictingPool } from '../../src/runtime/evicting-pool.js';
import { FakeClock } from '../support/fake-clock.js';

const method = routesOf(readFileSync('build/descriptors.binpb')).get('/v3/watch')!;
const empty = WatchResponse.decode(Buffer.alloc(0));
const long = WatchResponse.encode({ ...empty, cancelReason: 'x'.repeat(300_000) }).finish();

describe('watch calls of the JSON gateway', () => {
  let steps: string[];
  let open: (name: string) => { call: GatewayCall; exchange: HttpExchange };
  beforeEach(() => {
    steps = [];
    const unreadResponses = new EvictingPool<HttpExchange>(2 ** 30, () => undefined);
    const room = new ResponseRoom(unreadResponses, new FakeClock());
    open = (name) => {
      const exchange = {
        begin: () => void steps.push(`${name} begins`),
        write: () => Promise.resolve(),
        end: () => undefined,
      } as unknown as HttpExchange;
      const onFailure = () => void steps.push(`${name} fails`);
      const metadata = new ReceivedMetadata([]);
      const options = { method, metadata, unreadResponses, room, onFailure, onEnded: () => undefined };
      return { call: new GatewayCall(exchange, options), exchange };
    };
  });

  function sendLong(name: string, send: (call: GatewayCall) => unknown = (call) => call.send(long)) {
    const { call, exchange } = open(name);
    call.whenTaken(() => {
      steps.push(`${name} encodes`);
      send(call);
    }, long.length);
    return exchange;
  }

  async function expectSteps(...expected: string[]) {
    for (let turn = 0; turn < 100; turn += 1) await nextTurn();
    expect(steps).to.deep.equal(expected);
  }

  it('encode a long response only when the one before is converted, and not after the client has left', async () => {
    const exchanges = ['a', 'b', 'c'].map((name) => sendLong(name));
    exchanges[1]!.onClose!();
    await expectSteps('a encodes', 'a begins', 'c encodes', 'c begins');
  });

  it('pass the turn on if a response is withdrawn, or if its encoding fails', async () => {
    sendLong('a', () => undefined);
    sendLong('b', () => expect.fail());
    sendLong('c');
    for (let turn = 0; turn < 100; turn += 1) await nextTurn();
    expect(steps).to.include.members(['b fails', 'c begins']);
  });
});
