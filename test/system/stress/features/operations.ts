/** Features that do the work of an operator, or of a failing machine. */
import { KVService, MaintenanceService } from '../../../../gen/etcdserverpb/rpc.js';
import { MembersServiceService } from '../../../../gen/synod/members/v1/members.js';
import { QuotaServiceService } from '../../../../gen/synod/quota/v1/quota.js';
import { ShardServiceService } from '../../../../gen/synod/shard/v1/shard.js';
import { SnapshotServiceService } from '../../../../gen/synod/snapshot/v1/snapshot.js';
import { UsageServiceService } from '../../../../gen/synod/usage/v1/usage.js';
import { put } from '../../../api/etcd/etcd-client.js';
import { heads } from '../../../correctness/scenarios/random-choices.js';
import { endpointsOf } from '../cluster.js';
import { dataPrefix } from '../data.js';
import { around, bytesOf, isOneIn, keyStarts, pick, times } from '../draws.js';
import type { Feature } from '../load.js';

/** Compacts all history, and defragments every replica. */
const compactions: Feature = (load) =>
  load.repeatBeyondChanges(async () => {
    await load.pause(0.05, 0.15);
    // A compaction can keep the changes of its own revision.
    await load.send(KVService.put, put('compaction', ''));
    const revision = await load.revision();
    load.verdict.note(`compacting at ${revision}, and defragmenting`);
    await load.send(KVService.compact, { revision, physical: heads(load.random) });
    await Promise.all(
      load.cluster.replicas.map(({ connection }) =>
        connection.send(MaintenanceService.defragment, {}).drain(),
      ),
    );
  });

const backups: Feature = (load) =>
  load.repeat(() => {
    const { connection, name } = pick(load.random, load.cluster.firstGroup);
    load.verdict.note(`backups in both formats and a hash at ${name}`);
    const calls = [
      connection.send(MaintenanceService.snapshot, {}),
      connection.send(SnapshotServiceService.save, {}),
      connection.send(MaintenanceService.hashKv, { revision: 0n }),
    ];
    return Promise.all(calls.map((call) => call.drainFor(load.stage.durationMs)));
  });

/** The calls of `synod du` and `synod top`, with their defaults and with other arguments. */
const usage: Feature = (load) =>
  load.repeat(() => {
    const { random } = load;
    const requests = [
      { prefix: bytesOf(''), depth: 0, limit: 20 },
      {
        prefix: bytesOf(pick(random, [...keyStarts, dataPrefix])),
        depth: pick(random, [0, 1, 3, 64]),
        limit: around(random, [1000]),
      },
    ];
    return Promise.all(
      requests.flatMap((request) => [
        load.send(UsageServiceService.space, request),
        load.send(UsageServiceService.traffic, request),
      ]),
    );
  });

/** Counts the data again and again while it changes, and writes beyond the limits of another prefix. */
const prefixQuotas: Feature = (load) =>
  load.repeatBeyondChanges(async () => {
    const { random } = load;
    const prefix = bytesOf(pick(random, [dataPrefix, ...load.data.units]));
    load.verdict.note(`a quota for ${prefix.toString()}`);
    await load.send(QuotaServiceService.set, { prefix, limitBytes: 2 ** 40 });
    await load.send(QuotaServiceService.set, {
      prefix: bytesOf('limited/'),
      limitKeys: pick(random, [0, 1, 100]),
      limitBytes: pick(random, [0, 1, 2 ** 20]),
      headroomBytes: pick(random, [0, 1, 2 ** 20]),
      rateBytesPerSecond: pick(random, [0, 2 ** 10, 2 ** 20]),
    });
    const writes = times(load.scaled(500), (index) => put(`limited/${index}`, 'x'.repeat(10_000)));
    await Promise.all(writes.map((write) => load.send(KVService.put, write)));
    await load.pause(0.05, 0.5);
    await load.send(QuotaServiceService.list, {});
    await load.send(QuotaServiceService.remove, { prefix });
  });

/** Kills one replica or a whole group. */
const kills: Feature = (load) =>
  load.repeat(async () => {
    const { random } = load;
    await load.pause(0.1, 0.4);
    const group = pick(random, load.cluster.groups);
    const killed = isOneIn(random, 4) ? group : [pick(random, group)];
    const downMs = load.stage.durationMs * random.between(0, 0.3);
    await Promise.all(
      killed.filter(({ isLeaving }) => !isLeaving).map((replica) => replica.killAndRestart(downMs)),
    );
  });

/** A new replica copies the data, and replaces a voter. */
const joins: Feature = async (load) => {
  const { cluster, random, verdict } = load;
  await load.pause(0, 0.5);
  const group = pick(random, cluster.groups);
  const leaving = pick(random, group);
  verdict.note(`a replica joins to replace ${leaving.name}`);
  const joined = cluster.serve('replica-joined', await cluster.reserveAddress(), [
    '--join',
    endpointsOf(group),
    '--join-timeout',
    '10m',
  ]);
  await joined.untilServing();
  const { replicaId: joinedId } = await joined.status();
  const { replicaId: leavingId } = await leaving.status();
  leaving.isLeaving = true;
  await verdict.until(`${leaving.name} is replaced`, async () => {
    const { voters } = await joined.status();
    if (voters?.replicaIds.includes(joinedId) === true) return voters.settled;
    await joined.connection.call(MembersServiceService.change, { add: [joinedId], remove: [leavingId] });
    return true;
  });
  group[group.indexOf(leaving)] = joined;
  await leaving.process.stop();
};

/** Hands over the lead, and with two groups moves the data between them. */
const moves: Feature = (load) =>
  load.repeat(async () => {
    const { cluster, data, random } = load;
    await load.pause(0.1, 0.3);
    const targetID = BigInt(1 + random.below(3));
    for (const { connection } of pick(random, cluster.groups))
      await connection.send(MaintenanceService.moveLeader, { targetID }).drain();
    if (cluster.groups.length === 1) return;
    const unit = pick(random, data.units);
    const group = 1 + random.below(cluster.groups.length);
    load.verdict.note(`moving ${unit} to group ${group}`);
    await load.send(ShardServiceService.move, {
      prefix: bytesOf(unit),
      action: { $case: 'group', value: group },
    });
  });

export const operations = {
  compactions,
  backups,
  usage,
  'prefix-quotas': prefixQuotas,
  kills,
  joins,
  moves,
} satisfies Record<string, Feature>;
