// The stub that ts-proto generates from kv.proto, without the Clerk. In a clone, start a cluster with `make run`, then:
//   node examples/generated-client.mjs [ENDPOINT]
import { promisify } from 'node:util';
import { credentials, Metadata } from '@grpc/grpc-js';
import { KVServiceClient } from '../build/gen/synod/kv/v1/kv.js';

const client = new KVServiceClient(process.argv[2] ?? '127.0.0.1:7101', credentials.createInsecure());

// Every call needs a deadline, because a replica can hang.
const call = (method, request) =>
  promisify(method).call(client, request, new Metadata(), { deadline: Date.now() + 5000 });

await call(client.put, { key: 'greeting', value: 'hello' });
await call(client.append, { key: 'greeting', value: ', world' });
console.log((await call(client.get, { key: 'greeting' })).value);
client.close();
