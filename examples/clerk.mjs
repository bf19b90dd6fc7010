// A client that fails over between replicas. Start a cluster with `./synod dev`, then:
//   node examples/clerk.mjs [ENDPOINT ...]
import { Clerk } from 'synod/client';

const endpoints = process.argv.slice(2);
if (endpoints.length === 0) endpoints.push('127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103');

const clerk = new Clerk({ endpoints });
await clerk.put('greeting', 'hello');
await clerk.append('greeting', ', world');
console.log('greeting:', await clerk.get('greeting'));

// Retries of a write execute at most once. putHash returns the previous value.
console.log('hash chain grew from:', JSON.stringify(await clerk.putHash('chain', 'one')));

// Each call accepts a timeout and an AbortSignal.
console.log('missing:', await clerk.find('no such key', { timeoutMs: 2000 }));
await clerk.close();
