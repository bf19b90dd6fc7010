import { ServerInterceptingCall, status, type ServerInterceptor } from '@grpc/grpc-js';
import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { variantsOfRun } from '../support/exhaustive.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { base64, httpClient, type HttpClient } from './http-client.js';

const key = base64('key');
const long = base64('v'.repeat(1_000_000));

describe('the JSON gateway of a replica', () => {
  let cluster: LocalCluster;
  let address: string;
  let client: HttpClient;
  async function start(protocol: string, options: Parameters<typeof startLocalCluster>[1] = {}) {
    cluster = await startLocalCluster(1, options);
    address = cluster.endpoints[0]!;
    client = httpClient(address, protocol);
  }
  afterEach(() => cluster.close());

  const untilMetric = (line: RegExp) =>
    until(
      `the metrics have ${String(line)}`,
      hangLimitMs,
      async () => line.test(await (await fetch(`http://${address}/metrics`)).text()) || undefined,
    );

  for (const protocol of variantsOfRun(['HTTP/1.1', 'HTTP/2'])) {
    describe(`over ${protocol}`, () => {
      beforeEach(() => start(protocol));

      it('transfers requests and responses that exceed the flow control windows, and counts the calls', async () => {
        for (let index = 0; index < 8; index += 1)
          await client.call('/v3/kv/put', { key: base64(`k${index}`), value: long });
        const { body } = await client.call('/v3/kv/range', { key: base64('k'), range_end: base64('l') });
        expect((body['kvs'] as { value: string }[]).map(({ value }) => value === long)).to.deep.equal(
          Array(8).fill(true),
        );
        await untilMetric(/^grpc_server_handled_total\{.*"Put".*"OK".*\} 8$/m);
      });

      it('keeps all events for a watch that reads late, and ends it when its client leaves', async () => {
        const { response } = await client.open('/v3/watch', { create_request: { key } });
        for (let count = 0; count < 12; count += 1) await client.call('/v3/kv/put', { key, value: long });
        await untilMetric(/^synod_watches 1$/m);
        const versions = new Set<string>();
        let tail = '';
        for await (const part of response) {
          tail = tail.slice(-20) + String(part);
          for (const [, version] of tail.matchAll(/"version":"(\d+)"/g)) versions.add(version!);
          if (versions.has('12')) break;
        }
        expect([...versions].join()).to.equal('1,2,3,4,5,6,7,8,9,10,11,12');
        await untilMetric(/^synod_watches 0$/m);
      });

      it('sends long events to many watchers, of which some leave meanwhile', async () => {
        const open = () => client.stream('/v3/watch', { create_request: { key } });
        const streams = await Promise.all(Array.from({ length: 20 }, open));
        for (const stream of streams) await stream.next();
        const values = [long, base64('short'), base64('v'.repeat(50_000))];
        for (const value of values) await client.call('/v3/kv/put', { key, value });
        for (const stream of streams.splice(5, 10)) stream.close();
        for (const stream of streams) {
          const lengths: number[] = [];
          while (lengths.length < values.length) {
            const { events } = (await stream.next())!['result'] as { events: { kv: { value: string } }[] };
            lengths.push(...events.map(({ kv }) => kv.value.length));
          }
          expect(lengths).to.deep.equal(values.map(({ length }) => length));
          stream.close();
        }
      });

      it('sends a large revision of a watch in one line', async () => {
        const range = { key: base64('k'), range_end: base64('l') };
        for (const name of ['k1', 'k2', 'k3'])
          await client.call('/v3/kv/put', { key: base64(name), value: long });
        const stream = await client.stream('/v3/watch', {
          create_request: { ...range, prev_kv: true, watch_id: 7 },
        });
        await stream.next();
        await client.call('/v3/kv/deleterange', range);
        const result = (await stream.next())!['result'] as {
          watch_id: string;
          events: { prev_kv: { value: string } }[];
        };
        expect(result.watch_id).to.equal('7');
        expect(result.events.map((event) => event.prev_kv.value === long)).to.deep.equal([true, true, true]);
        stream.close();
      });

      it('responds to each of many requests in one body', async () => {
        const stream = await client.stream('/v3/lease/keepalive', '{"ID":0}'.repeat(5000));
        let count = 0;
        while ((await stream.next()) !== undefined) count += 1;
        expect(count).to.equal(5000);
      });

      it('ends a unary call and a stream at their deadlines', async () => {
        const error = { code: 4, message: 'context deadline exceeded' };
        const deadline = { 'grpc-timeout': '200m' };
        await client.call('/v3/lease/grant', { ID: 1, TTL: 3600 });
        await client.call('/v3/lock/lock', { name: key, lease: 1 });
        expect(await client.call('/v3/lock/lock', { name: key }, deadline)).to.deep.equal({
          status: 504,
          body: error,
        });
        const stream = await client.stream('/v3/watch', { create_request: { key } }, deadline);
        let last;
        for (let line = await stream.next(); line !== undefined; line = await stream.next()) last = line;
        expect(last).to.deep.equal({ error });
      });

      it('writes once for one request id', async () => {
        for (let count = 0; count < 2; count += 1)
          await client.call('/v3/kv/put', { key }, { 'grpc-metadata-synod-request-id': 'one' });
        expect((await client.call('/v3/kv/range', { key })).body).to.have.nested.property(
          'kvs[0].version',
          '1',
        );
      });

      it('refuses web pages and oversized requests, and writes nothing', async () => {
        const statuses = [];
        for (const origin of ['http://other.example', 'null', `http://${address}`])
          statuses.push((await client.call('/v3/kv/put', { key }, { origin })).status);
        for (const body of [
          { key, value: 'A'.repeat(3_000_000) },
          { key, unknown: 'A'.repeat(4_200_000) },
        ])
          statuses.push((await client.call('/v3/kv/put', body)).status);
        expect(statuses).to.deep.equal([403, 403, 403, 429, 429]);
        expect((await client.call('/v3/kv/range', { key })).body).to.have.all.keys('header');
      });
    });
  }

  const post = (path: string, body: string, length = body.length) =>
    `POST /v3/${path} HTTP/1.1\r\nhost: synod\r\ncontent-length: ${length}\r\n\r\n${body}`;
  const socketWith = (sent: string) => {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => undefined);
    socket.write(sent);
    return socket;
  };

  it('serves pipelined requests in order, also after an unread body, and sends each line in one chunk', async () => {
    await start('HTTP/1.1');
    const watch = JSON.stringify({ create_request: { key, start_revision: 1 } });
    const socket = socketWith(
      post('kv/put', `x${long}`) +
        post('kv/put', JSON.stringify({ key, value: long })) +
        post('watch', watch),
    );
    let received = '';
    for await (const part of socket) if ((received += String(part)).endsWith(']}}\n\r\n')) break;
    expect(received.match(/(?<=HTTP\/1\.1 )\d+/g)).to.deep.equal(['400', '200', '200']);
    const [size, line] = received.split('\r\n').slice(-3);
    expect(parseInt(size!, 16)).to.equal(line!.length).and.be.above(long.length);
  });

  it('closes connections whose incomplete requests hold too much memory, and serves others', async () => {
    await start('HTTP/1.1');
    const incomplete = post('kv/put', `{"value":"${'A'.repeat(4_000_000)}`, 4_100_000);
    const sockets = Array.from({ length: 36 }, () => socketWith(incomplete).resume());
    await until(
      'three are closed',
      hangLimitMs,
      () => sockets.filter(({ closed }) => closed).length >= 3 || undefined,
    );
    expect((await client.call('/v3/kv/put', { key, value: long })).status).to.equal(200);
    for (const socket of sockets) socket.destroy();
  });

  it('parses no long request of a client without credentials', async () => {
    const directory = await temporaryDirectory();
    const access = join(directory.path, 'access.json');
    await writeFile(access, JSON.stringify({ users: { root: { roles: ['root'] } }, roles: {} }));
    await start('HTTP/1.1', { access });
    const { body } = await client.call('/v3/kv/put', `{malformed ${long}}`).finally(() => directory.remove());
    expect(body).to.deep.equal({ code: 3, message: 'etcdserver: user name is empty' });
  });

  it('runs the server interceptors', async () => {
    const readOnly: ServerInterceptor = ({ path }, call) =>
      new ServerInterceptingCall(call, {
        start: (next) =>
          next({
            onReceiveMetadata: (metadata, pass) =>
              path.endsWith('/Put')
                ? call.sendStatus({ code: status.PERMISSION_DENIED, details: 'read only' })
                : pass(metadata),
          }),
      });
    await start('HTTP/1.1', { serverInterceptors: [readOnly] });
    expect((await client.call('/v3/kv/put', { key })).body).to.deep.equal({ code: 7, message: 'read only' });
    expect((await client.call('/v3/kv/range', { key })).body).to.have.all.keys('header');
  });
});
