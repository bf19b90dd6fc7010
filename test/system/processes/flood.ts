/** A program that keeps requests open until it is killed or loses its parent. It reports the number of responses to its parent. */
import { request as httpRequest } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdClient, put, range } from '../../api/etcd/etcd-client.js';

export interface Flood {
  readonly kind: 'put' | 'json-put' | 'get' | 'list';
  readonly openRequests: number;
  readonly valueBytes?: number;
}

const [description = '', ...addresses] = process.argv.slice(2);
const { kind, openRequests, valueBytes = 0 } = JSON.parse(description) as Flood;
const clients = addresses.map((address) => new EtcdClient(address));
const value = Buffer.alloc(valueBytes, 'v');
let responses = 0;

const jsonPut = Buffer.from(JSON.stringify({ key: btoa('/flood/json'), value: value.toString('base64') }));

/** Each open request has a connection of its own. */
const post = (address: string): Promise<void> =>
  new Promise((resolve, reject) => {
    httpRequest(`http://${address}/v3/kv/put`, { method: 'POST' }, (response) => {
      response.resume();
      if (response.statusCode === 200) resolve();
      else reject(new Error(`status ${response.statusCode}`));
    })
      .on('error', reject)
      .end(jsonPut);
  });

function request(client: EtcdClient, index: number): Promise<unknown> {
  if (kind === 'json-put') return post(addresses[index % addresses.length]!);
  if (kind === 'put') return client.put({ ...put(`/flood/${index}`, ''), value });
  return client.range(kind === 'get' ? range(`/keys/${index}`) : range('/keys/', '/keys0'));
}

async function repeat(index: number): Promise<never> {
  for (;;)
    await request(clients[index % clients.length]!, index).then(
      () => (responses += 1),
      () => sleep(100),
    );
}

process.on('disconnect', () => process.exit());
setInterval(() => process.send?.(responses), 250);
for (let index = 0; index < openRequests; index += 1) void repeat(index);
