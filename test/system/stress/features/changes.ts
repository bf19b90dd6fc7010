/** Features that change much of the data with short requests. Each runs once, while the other features repeat. */
import { KVService, LeaseService } from '../../../../gen/etcdserverpb/rpc.js';
import { heads, shuffled } from '../../../correctness/scenarios/random-choices.js';
import { puts, remove, removes, txn } from '../../../api/etcd/etcd-client.js';
import { attempt } from '../connection.js';
import { isOneIn, pick, times } from '../draws.js';
import type { Feature, Load } from '../load.js';

const rewrittenBatches = 1024;

/** Full transactions that keep the values of their keys, and then others that replace them. */
const rewrites: Feature = async (load) => {
  const { data, random } = load;
  const granted = await attempt(load.nextConnection().call(LeaseService.leaseGrant, { ID: 0n, TTL: 3600n }));
  for (const ignoreValue of [true, false]) {
    await load.pause(0.1, 0.3);
    const ignoreLease = isOneIn(random, 3);
    const options = {
      ignoreValue,
      ignoreLease,
      prevKv: isOneIn(random, 3),
      lease: ignoreLease ? 0n : (granted?.ID ?? 0n),
    };
    const batches = shuffled(data.batches(0), random).slice(0, rewrittenBatches);
    load.verdict.note(
      `rewriting with ${batches.length} transactions; ignore_value ${ignoreValue}, prev_kv ${options.prevKv}`,
    );
    const { connection } = load.anyReplica();
    await load.each(batches, pick(random, [16, 128, 1024]), (span) => {
      const operations = data.keysOf(span).map((key) => puts(key, '', options));
      return load.send(KVService.txn, txn([], operations), connection);
    });
  }
};

async function deleteInPieces(load: Load, pieceKeys: number): Promise<void> {
  const { data, random } = load;
  const prevKv = isOneIn(random, 3);
  const hasPut = isOneIn(random, 3);
  await load.pause(0.3, 0.5);
  load.verdict.note(`deleting ${pieceKeys} keys with each request; prev_kv ${prevKv}, with a put ${hasPut}`);
  await load.each(data.spans(pieceKeys), 1024, async (span) => {
    const [key, end] = data.rangeOf(span);
    const isDeleted = hasPut
      ? await load.send(KVService.txn, txn([], [removes(key, end, prevKv), puts(end, '')]))
      : await load.send(KVService.deleteRange, remove(key, end, prevKv));
    if (!isDeleted) await load.send(KVService.deleteRange, remove(key, end));
  });
}

/** All leases of the data are revoked together, or expire together. */
const leaseEnds: Feature = async (load) => {
  const { leaseCount } = load.data;
  const isRevoked = heads(load.random);
  if (isRevoked) await load.pause(0.3, 0.5);
  load.verdict.note(`${leaseCount} leases ${isRevoked ? 'are revoked' : 'are left to expire'}`);
  load.stage.areLeasesRenewed = false;
  if (isRevoked)
    await Promise.all(
      times(leaseCount, (index) => load.send(LeaseService.leaseRevoke, { ID: BigInt(index + 1) })),
    );
  const overdueMs = performance.now() + load.stage.durationMs;
  await load.verdict.until('the leases end', async () => {
    const { leases } = await load.nextConnection().call(LeaseService.leaseLeases, {});
    const remaining = leases.filter(({ ID }) => ID >= 1n && ID <= leaseCount);
    // Each outage extends the leases, so repeated kills can keep them from expiring.
    if (performance.now() > overdueMs)
      await Promise.all(remaining.map(({ ID }) => load.send(LeaseService.leaseRevoke, { ID })));
    return remaining.length === 0;
  });
};

export const changes = {
  rewrites,
  'one-deletion': (load) => deleteInPieces(load, load.data.keyCount),
  'many-deletions': (load) => deleteInPieces(load, load.data.drawPieceKeys(load.random)),
  'lease-ends': leaseEnds,
} satisfies Record<string, Feature>;
