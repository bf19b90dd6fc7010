import { join } from 'node:path';
import { expect } from 'chai';
import { loadSnapshot } from '../../src/backup/restore/load.js';
import { saveDirectory } from '../../src/backup/save-directory.js';
import { realClock } from '../../src/nodejs/clock.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { hashDirectory } from '../../src/server/stopped-replica.js';
import { ReadView } from '../../src/state/reads/read-view.js';
import { backupFile, expectedValues, fixturesDirectory, unpack } from '../external/compatibility/fixture.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';

const fixture = join(fixturesDirectory, 'release-489e8bd');
const { signal } = new AbortController();

async function keysOf(path: string): Promise<Record<string, string>> {
  const { state } = await loadSnapshot({ path }, [{ id: replicaId(1), address: 'localhost:1' }]);
  const versions = new ReadView(state, realClock).range({ key: '', end: '\xff' });
  return Object.fromEntries(
    Array.from(versions, ({ key, value }) => [key, Buffer.from(value, 'latin1').toString()]),
  );
}

describe('a state of version 1, which has no revisions,', () => {
  let directory: TemporaryDirectory;
  let data: string;

  beforeEach(async () => {
    directory = await temporaryDirectory();
    data = join(directory.path, 'data');
    await unpack(join(fixture, 'omnipaxos'), data);
  });
  afterEach(() => directory.remove());

  it('has its keys in the versioned store when its backup is loaded', async () => {
    expect(await keysOf(join(fixture, backupFile))).to.include(expectedValues);
  });

  it("is saved from a stopped replica in etcd's format", async () => {
    const path = join(directory.path, 'etcd.db');
    await saveDirectory(data, { path, format: 'etcd', signal });
    expect(await keysOf(path)).to.include(expectedValues);
  });

  it('is hashed at the revision that the upgrade gives it', async () => {
    expect(await hashDirectory(data, 0, signal)).to.include({ hashRevision: 2, compactRevision: 2 });
  });
});
