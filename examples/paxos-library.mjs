// The bare Paxos library, without the key/value store. Any peer may propose a value for any slot.
//   node examples/paxos-library.mjs [FIRST_PORT]
import { setTimeout as sleep } from 'node:timers/promises';
import { makePaxosPeer } from 'synod/server';

const firstPort = Number(process.argv[2] ?? 7401);
const peers = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${firstPort + id - 1}` }));
const running = await Promise.all(peers.map(({ id }) => makePaxosPeer({ peers, me: id })));

// Three peers propose different values for slot 0. All learn the same one.
for (const { peer } of running) peer.start(0, Buffer.from(`proposed by ${peer.registry.me}`));

for (const { peer } of running) {
  let status = peer.status(0);
  for (let waitMs = 10; status.kind === 'pending'; waitMs = Math.min(2 * waitMs, 500)) {
    await sleep(waitMs);
    status = peer.status(0);
  }
  console.log(`peer ${peer.registry.me}: slot 0 is ${status.kind}: ${Buffer.from(status.value).toString()}`);
}

// When all peers have called done, they drop the slot.
for (const { peer } of running) peer.done(0);
await Promise.all(running.map(({ close }) => close()));
