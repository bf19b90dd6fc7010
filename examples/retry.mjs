// Sends one append three times, as a client does that lost the responses. It executes once.
// Start a cluster with `make run`, then:
//   node examples/retry.mjs [ENDPOINT]
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';

const protoDirectory = `${dirname(fileURLToPath(import.meta.resolve('synod/package.json')))}/proto`;
const { synod } = grpc.loadPackageDefinition(
  loadSync('synod/kv/v1/kv.proto', { includeDirs: [protoDirectory], longs: Number, defaults: true }),
);
const store = new synod.kv.v1.KVService(
  process.argv[2] ?? '127.0.0.1:7101',
  grpc.credentials.createInsecure(),
);
const call = (method, request) => promisify(store[method]).call(store, request);

const { clientId } = await call('OpenSession', {});
await call('Put', { key: 'list', value: '', session: { clientId, sequence: 1, acknowledgedThrough: 0 } });
const append = { key: 'list', value: 'one;', session: { clientId, sequence: 2, acknowledgedThrough: 1 } };
for (let attempt = 1; attempt <= 3; attempt += 1) await call('Append', append);
console.log('sent 3 times, stored:', (await call('Get', { key: 'list' })).value);
await call('CloseSession', { clientId });
store.close();
