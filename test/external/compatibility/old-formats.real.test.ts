import { expect } from 'chai';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { AuthService, ClusterService } from '../../../gen/etcdserverpb/rpc.js';
import { etcdMembers } from '../../support/etcd-members.js';
import { callAt, loggedIn } from '../../support/users.js';
import { Clerk } from '../../../src/index.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { stateVersions } from '../../../src/state/versions.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { nodeDisk } from '../../../src/nodejs/disk.js';
import { foundedBy } from '../../../src/replicated-log/membership.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { restoreSnapshot } from '../../../src/backup/restore/restore.js';
import { startReplica, type StartReplicaOptions } from '../../../src/server/start-replica.js';
import { readSnapshot } from '../../../src/storage/snapshots/stream.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { untilAllServe } from '../../support/all-serve.js';
import { install } from '../../support/key-value-states.js';
import { callOptions, RawClient } from '../../support/raw-client.js';
import { history } from '../../trail/recorded.js';
import { finishUpgrade } from './cluster.js';
import {
  backupFile,
  expectedValues,
  fixturesDirectory,
  longEntry,
  members,
  recordedWrite,
  unpack,
  votingEngines,
} from './fixture.js';
import { laterEntry, learnerUrls } from './member-fixture.js';
import { generations } from './releases.js';

describe('compatibility with earlier versions', () => {
  let directory: TemporaryDirectory;
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(() => directory.remove());

  /** Starts a replica on the directory, and closes it after `use`. */
  const withReplica = async (
    options: Pick<StartReplicaOptions, 'engine' | 'dataDirectory' | 'clusterId' | 'trail'>,
    use: (address: string) => Promise<void>,
  ) => {
    const listen = `unix:${join(directory.path, 'socket')}`;
    const peerListen = peerAddressOf(listen);
    const replica = await startReplica({ ...options, id: 1, peers: members, listen, peerListen });
    try {
      await untilAllServe([replica]);
      await use(listen);
      await finishUpgrade([listen]);
      expect(replica.status().stateVersion).to.equal(stateVersions.maximum);
    } finally {
      await replica.close();
    }
  };

  const expectValues = async (address: string, values: object = expectedValues) => {
    const clerk = new Clerk({ endpoints: [address] });
    for (const [key, value] of Object.entries(values)) expect(await clerk.get(key)).to.equal(value);
    await clerk.put('new', 'value');
    await clerk.close();
  };

  const sendRecordedWriteAgain = async (address: string, sessionFile: string) => {
    const { clientId } = JSON.parse(readFileSync(sessionFile, 'utf8')) as { clientId: number };
    const client = new RawClient(address);
    const session = { clientId, sequence: 3, acknowledgedThrough: 2 };
    await client.append({ ...recordedWrite, session }, callOptions);
    client.close();
  };

  for (const { folder: generation, stateVersion } of generations) {
    const fixture = join(fixturesDirectory, generation);

    for (const engine of votingEngines) {
      it(`loads a data directory of ${engine} in ${generation}, and its record of writes`, async () => {
        const dataDirectory = join(directory.path, 'data');
        await unpack(join(fixture, engine), dataDirectory);
        await withReplica({ engine, dataDirectory }, async (address) => {
          await sendRecordedWriteAgain(address, join(fixture, `${engine}.json`));
          await expectValues(address);
          if (stateVersion >= 6) await expectValues(address, { [longEntry.key]: longEntry.value });
          if (stateVersion < 7) return;
          await callAt(address)(AuthService.authEnable, {});
          const asRoot = await loggedIn(address, 'root');
          expect((await asRoot(AuthService.userList, {})).users).to.deep.equal(['late', 'root', 'shop']);
          await asRoot(AuthService.authDisable, {});
        });
        await withReplica({ engine, dataDirectory }, expectValues);
      });

      it(`takes the authors from a log of ${engine} in ${generation}, if it names them`, async () => {
        const dataDirectory = join(directory.path, 'data');
        await unpack(join(fixture, engine), dataDirectory);
        const trail = { directory: join(directory.path, 'trail') };
        const namesAuthors = stateVersion >= 17;
        await withReplica({ engine, dataDirectory, trail }, async (address) => {
          const { changes } = await history(longEntry.key, '--endpoints', address);
          expect(changes.flatMap(({ by }) => by?.address ?? [])).to.deep.equal(namesAuthors ? ['local'] : []);
        });
      });
    }

    if (existsSync(join(fixture, 'etcd-member')))
      it(`starts a restored member of synod etcd in ${generation}, with the peer URLs of its learner`, async () => {
        const members = await etcdMembers('synod', directory.path, 1);
        await unpack(join(fixture, 'etcd-member'), members.directoryOf(0));
        try {
          await members.start();
          await expectValues(members.address);
          await expectValues(members.address, { [laterEntry.key]: laterEntry.value });
          const listed = await callAt(members.address)(ClusterService.memberList, { linearizable: true });
          expect(listed.members.find(({ isLearner }) => isLearner)?.peerURLs).to.deep.equal(learnerUrls);
          expect(readdirSync(members.directoryOf(0))).to.deep.equal(['member']);
        } finally {
          await members.stop();
        }
      });

    it(`restores a backup in ${generation}`, async () => {
      const dataDirectory = join(directory.path, 'data');
      const path = join(fixture, backupFile);
      const { clusterId } = await restoreSnapshot({
        path,
        dataDirectory,
        engine: 'paxos',
        peers: members,
        id: 1,
      });
      await withReplica({ engine: 'paxos', dataDirectory, clusterId }, expectValues);
    });

    it(`does not issue the ids of replicas again that a backup in ${generation} names`, async () => {
      const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
      const file = await nodeDisk(fixture).open(backupFile);
      const chunks: Uint8Array[] = [];
      for await (const chunk of (await readSnapshot(file, backupFile)).chunks) chunks.push(chunk);
      await file.close();
      install(state, chunks).beginCluster();
      expect(state.membership).to.deep.equal(foundedBy([], 2));
    });
  }
});
