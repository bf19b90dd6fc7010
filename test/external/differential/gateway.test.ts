import { expect } from 'chai';
import { base64, httpClient, type HttpClient } from '../../gateway/http-client.js';
import { startEtcd, startSynod, type Server } from './servers.js';

const [a, b, z] = ['a', 'b', 'z'].map(base64) as [string, string, string];
/** Not exact as a double. */
const lease = '9007199254740993';

/** Removes what identifies a cluster. */
const comparable = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value, (name, field: unknown) =>
      ['cluster_id', 'member_id', 'raft_term'].includes(name) ? undefined : field,
    ),
  );

const requests: [path: string, body: object | string][] = [
  ['kv/put', { key: a, value: b }],
  ['kv/put?key=ignored', { key: a, value: '', prevKv: true, unknown: [{ x: '}' }], lease: null }],
  ['kv/put', { key: '-_8', value: '+/8=' }],
  ['kv/put', `\n{"key":"${b}","value":"1234567890123456"} text after the request`],
  ['kv/put', ''],
  ['kv/put', { key: a, lease: 5 }],
  ['kv/put', { key: a, value: base64('v'.repeat(1_600_000)) }],
  ['kv/range', { key: 'AA', range_end: 'AA' }],
  ['kv/range', { key: a, rangeEnd: z, sort_order: 'DESCEND', limit: '1' }],
  ['kv/range', { key: a, range_end: z, sort_order: 2, sort_target: 'UNKNOWN', keys_only: true }],
  ['kv/range', { key: a, sort_order: 9 }],
  ['kv/range', { key: z }],
  ['kv/range', { key: a, revision: 1000 }],
  ['lease/grant', `{"TTL":600,"ID":${lease}}`],
  ['lease/grant', { TTL: 600, ID: lease }],
  ['kv/put', `{"key":"${z}","lease":${lease}}`],
  ['kv/range', { key: z }],
  ['lease/leases', ''],
  ['kv/lease/leases', {}],
  ['kv/lease/timetolive', { ID: 7 }],
  [
    'kv/txn',
    {
      compare: [{ key: a, target: 'CREATE', create_revision: 0 }],
      failure: [{ request_range: { key: a } }, { request_txn: {} }],
    },
  ],
  [
    'kv/txn',
    {
      success: [
        { requestPut: { key: b, value: base64('v'.repeat(200_000)) } },
        { request_range: { key: a, range_end: z } },
      ],
    },
  ],
  ['kv/deleterange', { key: a, range_end: z, prev_kv: true }],
  ['kv/compaction', { revision: 3 }],
  ['kv/compaction', { revision: 3 }],
  ['lock/lock', { name: a, lease }],
  ['lock/unlock', { key: base64('a/20000000000001') }],
  ['election/leader', { name: b }],
  ['election/campaign', { name: b, lease, value: z }],
  ['election/leader', { name: b }],
  ['kv/lease/revoke', { ID: 7 }],
  ['maintenance/alarm', {}],
  ['auth/authenticate', { name: 'root', password: 'secret' }],
  ['kv/rangestream', {}],
];

const malformed = [
  '{',
  '[]',
  'text',
  '{"key":"!"}',
  `{"key":"${a}","limit":1.5}`,
  `{"key":"${a}","key":"${a}"}`,
  `{"key":"${a}","keys_only":"true"}`,
  `{"key":"${a}","limit":9223372036854775808}`,
];

describe('the JSON gateways of Synod and etcd', () => {
  const servers: Server[] = [];
  before(async () => {
    servers.push(await startEtcd());
    servers.push(await startSynod({}));
  });
  after(() => Promise.all(servers.map((server) => server.close())));

  async function expectSame(label: string, act: (client: HttpClient) => Promise<unknown>) {
    const [ofEtcd, ofSynod] = await Promise.all(servers.map(({ address }) => act(httpClient(address))));
    expect(comparable(ofSynod), label).to.deep.equal(comparable(ofEtcd));
  }

  it('give the same responses', async () => {
    for (const [index, [path, body]] of requests.entries())
      await expectSame(`${index}: ${path}`, (client) =>
        client.call(`${index % 2 === 0 ? '/v3' : '/v3beta'}/${path}`, body),
      );
    await expectSame('GET', (client) => client.call('/v3/kv/range', '', {}, 'GET'));
  });

  it('reject the same malformed requests', async () => {
    for (const sent of malformed) {
      await expectSame(sent, async (client) => {
        const { status, body } = await client.call('/v3/kv/range', sent);
        return [status, body['code']];
      });
    }
  });

  it('stream the same lines', async () => {
    const streams: [path: string, body: object | string, lines: number][] = [
      ['lease/keepalive', `{"ID":${lease}}{"ID":7}`, 3],
      ['watch', { create_request: { key: a, range_end: z, start_revision: 4, prev_kv: true } }, 2],
      ['watch', { create_request: { key: a, start_revision: 1 } }, 2],
      ['watch', `{"create_request":{"key":"${a}"}}\n{"create_request":{"key":"${b}"}}`, 2],
      ['election/observe', { name: b }, 1],
    ];
    for (const [path, body, count] of streams) {
      await expectSame(path, async (client) => {
        const stream = await client.stream(`/v3/${path}`, body);
        const lines = [];
        while (lines.length < count) lines.push(await stream.next());
        stream.close();
        return [stream.status, lines];
      });
    }
  });
});
