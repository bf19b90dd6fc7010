import { expect } from 'chai';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KVService } from '../../../../gen/etcdserverpb/rpc.js';
import {
  GroupRequest,
  GroupServiceService,
  type ExchangeRequest,
} from '../../../../gen/synod/group/v1/group.js';
import { MembersServiceService } from '../../../../gen/synod/members/v1/members.js';
import { startReplica, type Clerk } from '../../../../src/index.js';
import { parseAddress } from '../../../../src/rpc/address.js';
import type { CallError } from '../../../../src/rpc/call-error.js';
import { duplexCall, openChannel } from '../../../../src/rpc/channel.js';
import { clusterMetadata } from '../../../../src/rpc/status.js';
import { peerAddressOf } from '../../../../src/server/addresses.js';
import { NoSpaceError, type Disk } from '../../../../src/storage/disk.js';
import { range } from '../../../api/etcd/etcd-client.js';
import { whileAppending } from '../../../support/appenders.js';
import { freePorts } from '../../../support/free-ports.js';
import type { Groups } from '../../../support/groups.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { eventually } from '../wait-until.js';
import { shardScenario } from './lab.js';

const steps = [
  'pin',
  'begin',
  'expect',
  'import',
  'freeze',
  'last-import',
  'release',
  'activate',
  'switch',
  'drop',
  'finish',
];
const threeGroups = { groups: 3 };

/** Shard 5 begins in group 2. */
async function prepared(groups: Groups) {
  await groups.beginMove('', 1);
  await groups.join(2, 3);
  await groups.move('5', 2);
  return groups.clerk();
}

/** Runs an action in the turn in which a step is next applied, before its result is known to the mover. */
const atStep = (groups: Groups, wanted: string, action: () => unknown) =>
  new Promise((resolve) => {
    groups.onStep = (_, step) => {
      if (step !== `shard-${wanted}`) return;
      groups.onStep = () => undefined;
      resolve(action());
    };
  });

/** Begins the move to group 3, and holds it after its first piece while `action` runs. */
async function duringMove(groups: Groups, action: () => Promise<unknown>) {
  const brokenBefore = groups.brokenStreams;
  const held = atStep(groups, 'import', () => (groups.isLost = (from, to) => from === 2 && to === 3));
  await Promise.all([held, groups.beginMove('5', 3)]);
  await action();
  await eventually('the move loses a frame', () => groups.brokenStreams > brokenBefore);
  groups.isLost = () => false;
  await groups.settled();
  expect(await groups.ownerOf('5')).to.equal(3);
}

/** Writes 3,000 keys, which are several pieces. Returns the last revision. */
async function fill(clerk: Clerk, value: string) {
  let revision = 0;
  for (let batch = 0; batch < 30; batch += 1)
    ({ revision } = await clerk.transaction({
      then: Array.from({ length: 100 }, (_, index) => ({ put: `5/${batch}-${index}`, value })),
    }));
  return revision;
}

const listed = async (groups: Groups, revision = 0) =>
  (await groups.call(KVService.range, range('5/', '50', { revision: BigInt(revision) }))).kvs;

describe('moves', () => {
  for (const fault of ['stopped', 'cut off'])
    for (const victim of ['source', 'target', 'root'] as const)
      shardScenario(
        `the ${victim} is ${fault} at each step`,
        async (groups) => {
          const clerk = await prepared(groups);
          const disturb = async (group: number, step: string) => {
            const brokenBefore = groups.brokenStreams;
            groups.isLost = (from, to) => from === group || to === group;
            if (fault === 'stopped') await groups.stop(group);
            else await eventually(`a frame is lost after ${step}`, () => groups.brokenStreams > brokenBefore);
            // A frozen range must outlast its limit.
            await sleep(/freeze|last/.test(step) ? 1300 : 100);
            groups.isLost = () => false;
            await groups.start(group);
          };
          await whileAppending(
            [clerk, groups.clerk(2)],
            ['5/a', '5/b'],
            async () => {
              for (const [index, step] of steps.entries()) {
                const roles = { source: 2 + (index % 2), target: 3 - (index % 2), root: 1 };
                await Promise.all([
                  atStep(groups, step, () => disturb(roles[victim], step)),
                  groups.beginMove('5', roles.target),
                ]);
                await groups.settled();
                expect(await groups.ownerOf('5'), step).to.equal(roles.target);
              }
            },
            100,
          );
          await groups.expectKeyCounts([0, 0, 2]);
        },
        threeGroups,
      );

  shardScenario(
    'a range goes to a group and back, and the commands arrive again',
    async (groups) => {
      const clerk = await prepared(groups);
      await clerk.put('5/deleted', 'old');
      await clerk.put('5/kept', 'old');
      const sent: [number, ExchangeRequest][] = [];
      groups.isLost = (_, to, frame) => {
        for (const call of frame?.calls ?? [])
          if (call.path === '') sent.push([to, { ...frame!, calls: [call] }]);
        return false;
      };
      await groups.move('5', 3);
      await clerk.delete('5/deleted');
      await clerk.put('5/kept', 'new');
      await groups.move('5', 2);
      const [before, { shards }] = [await listed(groups), await groups.query()];
      expect(
        sent.filter(([, { calls }]) =>
          JSON.stringify(GroupRequest.decode(calls[0]!.request)).includes('isLast'),
        ),
      ).to.have.length.above(3);
      for (const [to, frame] of [...sent, ...sent.toReversed()]) {
        const channel = groups.owned(openChannel(parseAddress(groups.replicas(to)[0]!.peerAddress)));
        const responses = duplexCall(
          channel,
          GroupServiceService.exchange,
          [frame],
          clusterMetadata(undefined),
          undefined,
        );
        await responses.next();
        await responses.return(undefined);
      }
      expect(await listed(groups)).to.deep.equal(before);
      expect((await groups.query()).shards).to.deep.equal(shards);
      await groups.expectKeyCounts([0, 1, 0]);
    },
    threeGroups,
  );

  shardScenario(
    'all members of the source and the target change during a move',
    async (groups) => {
      const clerk = await prepared(groups);
      await fill(clerk, 'value');
      const before = await listed(groups);
      const replace = async (group: number) => {
        const old = groups.replicas(group);
        const listen = `127.0.0.1:${(await freePorts(1))[0]!}`;
        const place = {
          listen,
          peerAddress: peerAddressOf(listen),
          dataDirectory: join(groups.directory, `new-${group}`),
        };
        const { id } = groups.owned(
          await startReplica({ ...place, join: old.map(({ peerAddress }) => peerAddress) }),
        );
        const change = { add: [id], remove: old.map((replica) => replica.id) };
        await until('the learner has caught up', hangLimitMs, () =>
          groups.call(MembersServiceService.change, change, listen).catch((error: unknown) => {
            if ((error as CallError).reason !== 'MEMBERS_NOT_READY') throw error;
            return undefined;
          }),
        );
        await until(
          'the map has the new member',
          hangLimitMs,
          async () =>
            (await groups.query()).groups[group - 1]!.clientAddresses.join() === listen || undefined,
        );
        await groups.stop(group);
      };
      await duringMove(groups, () => replace(3).then(() => replace(2)));
      expect(await listed(groups)).to.deep.equal(before);
      await clerk.append('5/0-0', '+');
      expect(await clerk.get('5/0-0')).to.equal('value+');
    },
    threeGroups,
  );

  const disk = { isFull: false, refusals: 0 };
  const wrapDisk = (real: Disk): Disk => ({
    ...real,
    open: async (name, options) => {
      const file = await real.open(name, options);
      const write = (offset: number, bytes: Uint8Array) => {
        disk.refusals += Number(disk.isFull);
        return disk.isFull ? Promise.reject(new NoSpaceError(name)) : file.write(offset, bytes);
      };
      return { ...file, write };
    },
  });
  shardScenario(
    "the target's disks are full",
    async (groups) => {
      const clerk = await prepared(groups);
      await fill(clerk, 'value');
      await Promise.all([
        atStep(groups, 'freeze', () => Object.assign(disk, { isFull: true, refusals: 0 })),
        groups.beginMove('5', 3),
      ]);
      await clerk.append('5/0-0', '+');
      expect(disk.refusals).to.be.above(0);
      expect(await groups.ownerOf('5')).to.equal(2);
      disk.isFull = false;
      await groups.settled();
      expect(await clerk.get('5/0-0')).to.equal('value+');
      await groups.expectKeyCounts([0, 0, 3000]);
    },
    { ...threeGroups, optionsOf: (group) => (group === 3 ? { wrapDisk } : {}) },
  );

  shardScenario(
    'a compaction passes the cursor, and one deletion is larger than a piece',
    async (groups) => {
      const clerk = await prepared(groups);
      const revisions = [
        await fill(clerk, 'first'),
        (await clerk.transaction({ then: [{ delete: { prefix: '5/' } }] })).revision,
        await fill(clerk, 'second'),
      ];
      const lists = () => Promise.all(revisions.map((revision) => listed(groups, revision)));
      const before = await lists();
      expect(before.map(({ length }) => length)).to.deep.equal([3000, 0, 3000]);
      // The first piece ends within the first fill.
      await duringMove(groups, () =>
        groups.call(
          KVService.compact,
          { revision: BigInt(revisions[0]!), physical: true },
          groups.endpoints(2)[0],
        ),
      );
      expect(await lists()).to.deep.equal(before);
      expect(await listed(groups, revisions[0]! - 1).catch(String)).to.include('has been compacted');
      await groups.expectKeyCounts([0, 0, 3000]);
    },
    { ...threeGroups, optionsOf: () => ({ stateMemoryBytes: 1024 * 1024 }) },
  );
});
