// Uses a cluster through the npm package etcd3: client.js ENDPOINTS PREFIX SECONDS. Prints what went wrong.
import { strict as assert } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { Etcd3 } from 'etcd3';

const [endpoints, prefix, seconds] = process.argv.slice(2);
const client = new Etcd3({ hosts: endpoints.split(',') });
const endMs = Date.now() + 1000 * Number(seconds);

async function useKeys() {
  for (let index = 0; index < 10; index += 1) await client.put(`${prefix}/${index}`).value(index);
  const all = await client.getAll().prefix(`${prefix}/`).sort('Key', 'Descend').limit(3).numbers();
  assert.deepEqual(all, { [`${prefix}/9`]: 9, [`${prefix}/8`]: 8, [`${prefix}/7`]: 7 });
  const swapped = await client
    .if(`${prefix}/1`, 'Value', '==', '1')
    .then(client.put(`${prefix}/1`).value('one'), client.delete().key(`${prefix}/2`))
    .else(client.get(`${prefix}/1`))
    .commit();
  assert.equal(swapped.succeeded, true);
  assert.equal(await client.get(`${prefix}/1`).string(), 'one');
  const { deleted } = await client.delete().prefix(`${prefix}/`);
  assert.equal(deleted, '9');
}

/** Increments a counter under a lock. Returns the last value. */
async function count() {
  const key = `${prefix}-counter`;
  for (let last = 0; ; last += 1) {
    if (Date.now() > endMs) return last;
    await client
      .lock(`${prefix}-lock`)
      .ttl(600)
      .do(async () => {
        assert.equal((await client.get(key).number()) ?? 0, last);
        await client.put(key).value(last + 1);
      });
  }
}

/** Collects the values of the counter. */
async function watch() {
  const values = [];
  const watcher = await client.watch().key(`${prefix}-counter`).create();
  watcher.on('put', ({ value }) => values.push(Number(value.toString())));
  return { values, close: () => watcher.cancel() };
}

async function lead() {
  const election = client.election(`${prefix}-election`, 600);
  const campaign = election.campaign('first');
  await campaign.wait();
  assert.equal(await election.leader(), 'first');
  await campaign.resign();
}

async function expire() {
  const lease = client.lease(6, { autoKeepAlive: false });
  await lease.put(`${prefix}-short`).value('short');
  assert.equal(await client.get(`${prefix}-short`).string(), 'short');
  for (let waitedMs = 0; (await client.get(`${prefix}-short`).string()) !== null; waitedMs += 100) {
    assert.ok(waitedMs < 120_000, 'the key outlives its lease');
    await sleep(100);
  }
}

try {
  await useKeys();
  const watcher = await watch();
  const [last] = await Promise.all([count(), lead(), expire()]);
  while (watcher.values.at(-1) !== last && Date.now() < endMs + 120_000) await sleep(20);
  assert.deepEqual(
    watcher.values,
    Array.from({ length: last }, (_, index) => index + 1),
  );
  await watcher.close();
  process.exit(0);
} catch (error) {
  console.log(error);
  process.exit(1);
}
