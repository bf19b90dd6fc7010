import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { saveSnapshot } from '../../../src/backup/save.js';
import { EtcdClient, put, range } from '../../api/etcd/etcd-client.js';
import { Groups } from '../../support/groups.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { pack } from './fixture.js';

export const fixtureGroups = {
  groups: 2,
  optionsOf: (group: number) => ({ logLimitSlots: 8, ...(group === 2 && { stateMemoryBytes: 1024 * 1024 }) }),
};

/** Writes three versions of two keys with request ids, and reads each at its revision. A second call must return the same. */
export async function writeOnce(groups: Groups) {
  const seen = [];
  for (const key of ['moved/key', 'moving/key'])
    for (const value of ['1', '2', '3']) {
      const client = groups.owned(
        new EtcdClient(groups.endpoints(1)[0]!, { 'synod-request-id': `${key} ${value}` }),
      );
      const { revision } = (await client.put(put(key, value))).header!;
      const found = (await client.range(range(key, '', { revision }))).kvs[0]!;
      seen.push([found.value, found.createRevision, found.modRevision, found.version].join());
    }
  return seen;
}

/** Two groups, one with a state file, in the middle of a move. A lease has keys in both. Backups in both formats precede the move. */
export const writeShardsFixture = (fixture: string) =>
  Groups.with(fixtureGroups, async (groups) => {
    await groups.allow('');
    await groups.join(2);
    writeFileSync(`${fixture}.json`, `${JSON.stringify(await writeOnce(groups))}\n`);
    const clerk = groups.clerk();
    const leaseId = await clerk.leases.grant(3600);
    for (const put of ['leased', 'moved/leased', 'moving/leased'])
      await clerk.transaction({ then: [{ put, value: '', leaseId }] });
    await groups.move('mov', 2);
    await groups.move('moving/', 1);
    for (const format of ['synod', 'etcd'] as const) {
      const output = { path: `${fixture}.${format}`, format, signal: new AbortController().signal };
      await saveSnapshot({ endpoints: groups.endpoints(1), timeoutMs: hangLimitMs, ...output });
    }
    groups.onStep = (_, step) => step === 'shard-import' && (groups.isLost = () => true);
    await groups.beginMove('moving/', 2);
    for (let count = 0; count < 20; count += 1)
      for (const key of ['filler', 'moved/filler']) await clerk.put(key, 'x'.repeat(100_000));
    await until('a state file exists', hangLimitMs, () =>
      readdirSync(join(groups.directory, '2-1')).find((name) => /^state-\d+$/.test(name)),
    );
    await until('a snapshot exists', hangLimitMs, async () => {
      await clerk.put('filler', 'x'.repeat(100_000));
      return readdirSync(join(groups.directory, '1-1')).find((name) => /^snapshot-\d+$/.test(name));
    });
    for (const group of groups.numbers) await groups.stop(group);
    await pack(groups.directory, fixture);
  });
