/**
 * Writes the fixtures of a new format generation. To be run before the first release that writes it:
 * `node build/test/external/compatibility/write-fixtures.js format-19`.
 */
import { copyFile, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AuthService } from '../../../gen/etcdserverpb/rpc.js';
import { Clerk } from '../../../src/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { saveSnapshot } from '../../../src/backup/save.js';
import { startReplica } from '../../../src/server/start-replica.js';
import { untilAllServe } from '../../support/all-serve.js';
import { until } from '../../support/until.js';
import { callAt, enableAuth, loggedIn, newUser } from '../../support/users.js';
import { writeClusterFixture } from './cluster-fixture.js';
import {
  backupFile,
  fixturesDirectory,
  longEntry,
  members,
  pack,
  votingEngines,
  writeValues,
} from './fixture.js';
import { writeMemberFixture } from './member-fixture.js';
import { writeShardsFixture } from './shards-fixture.js';
import { current } from './software.js';

const generation = process.argv[2];
if (generation === undefined) throw new RangeError('name the folder to write: format-N');
const target = join(fixturesDirectory, generation);
const scratch = await mkdtemp(join(tmpdir(), 'synod-fixtures-'));
await mkdir(target, { recursive: true });
for (const engine of votingEngines) {
  const dataDirectory = join(scratch, engine);
  const listen = `unix:${join(scratch, 'socket')}`;
  const replica = await startReplica({
    ...{ id: 1, peers: members, engine, dataDirectory, listen, peerListen: peerAddressOf(listen) },
    ...{ segmentBytes: 65_536, logLimitSlots: 64, logLimitBytes: 262_144, maxTxnOps: 1000 },
  });
  await untilAllServe([replica]);
  await enableAuth(callAt(listen));
  await (
    await loggedIn(listen, 'root')
  )(AuthService.authDisable, {});
  const session = await writeValues(listen);
  const clerk = new Clerk({ endpoints: [listen] });
  // The log limit makes the replica write a snapshot; the values after that stay in the log.
  await until('a snapshot is written', 30_000, async () => {
    await clerk.put('filler', 'x'.repeat(4096));
    return (await readdir(dataDirectory)).some((name) => /^snapshot-\d+$/.test(name)) || undefined;
  });
  await clerk.put('after the snapshot', 'value');
  await callAt(listen)(AuthService.userAdd, newUser('late'));
  await clerk.put(longEntry.key, longEntry.value);
  await clerk.close();
  await writeFile(join(target, `${engine}.json`), `${JSON.stringify(session)}\n`);
  if (engine === 'paxos') {
    const signal = new AbortController().signal;
    await saveSnapshot({ endpoints: [listen], path: join(target, backupFile), timeoutMs: 10_000, signal });
  }
  await replica.close();
  await pack(dataDirectory, join(target, engine));
  await writeClusterFixture(generation, engine, current);
}
await writeShardsFixture(join(target, 'leased-shards'));
await writeMemberFixture(join(target, backupFile), scratch, join(target, 'etcd-member'));
await copyFile('build/descriptors.binpb', join(target, 'descriptors.binpb'));
await rm(scratch, { recursive: true });
console.log(`wrote ${target}`);
