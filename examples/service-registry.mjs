// A service registry: each instance registers itself, and knows all others. Start `./synod dev`, then in several terminals:
//   node examples/service-registry.mjs NAME URL [ENDPOINT ...]
import { once } from 'node:events';
import { Clerk } from 'synod/client';

const [name = `web-${process.pid}`, url = 'http://localhost:8080', ...endpoints] = process.argv.slice(2);
if (endpoints.length === 0) endpoints.push('127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103');
const clerk = new Clerk({ endpoints });
const registry = clerk.namespace('services/web/');
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

// The key disappears with its lease: at once on Ctrl-C, and 10 seconds after a crash. After an outage, the instance registers again.
async function register() {
  while (!stop.signal.aborted) {
    let lease;
    try {
      lease = await registry.lease(10, { signal: stop.signal });
      await registry.put(name, url, { leaseId: lease.id, signal: stop.signal });
      const over = AbortSignal.any([lease.ended, stop.signal]);
      if (!over.aborted) await once(over, 'abort');
    } catch (error) {
      if (error.code === 'SYNOD_REFUSED' && error.reason !== 'LEASE_NOT_FOUND') throw error;
    }
    await lease?.end().catch((error) => console.error(error.message));
  }
}

// Reading a mirror sends no request.
async function discover() {
  const instances = await registry.mirror();
  const print = () => console.log('instances:', ...[...instances.values()].map(({ value }) => value).sort());
  print();
  for await (const _change of instances.changes({ signal: stop.signal })) print();
}

await Promise.all([register(), discover()]);
await clerk.close();
