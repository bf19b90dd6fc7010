import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { AccessServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { hashToken } from '../../../src/api/access/policy.js';
import { Groups } from '../../support/groups.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { failure, put, range } from '../etcd/etcd-client.js';

describe('the mark of an access file', () => {
  it('reaches the other groups, and is lifted in all of them through any', () => {
    let access = '';
    const withFile = new Set([1, 2, 3]);
    const tokenHashes = [Buffer.from(hashToken('token')).toString('hex')];
    const prepare = (directory: string) => {
      access = join(directory, 'access.json');
      return writeFile(access, JSON.stringify({ users: { operator: { roles: ['root'], tokenHashes } } }));
    };
    const optionsOf = (group: number) => (withFile.has(group) ? { access } : {});
    return Groups.with({ groups: 3, prepare, optionsOf }, async (groups) => {
      const at = (group: number) => groups.endpoints(group)[0]!;
      groups.credentials = { token: 'token' };
      await groups.allow('');
      await groups.join(2, 3);
      await groups.move('s', 2);
      await callAt(at(1), 'token')(KVService.put, put('s/1', 'secret'));
      await groups.stop(2);
      withFile.delete(2);
      const restarted = groups.start(2);
      const untilRead = (key: string, outcome: string) =>
        until(`a read of ${key} gives ${outcome}`, hangLimitMs, async () => {
          return (await failure(callAt(at(2))(KVService.range, range(key)))).includes(outcome) || undefined;
        });
      for (const key of ['s/1', 'a/1']) await untilRead(key, '--access FILE');
      // The replicas of the other groups check their clients, so it still serves those.
      await until('group 2 serves group 1', hangLimitMs, () =>
        callAt(at(1), 'token')(KVService.range, range('s/1')).catch(() => undefined),
      );

      await callAt(at(3), 'token')(AccessServiceService.unprotect, {});
      await restarted;
      expect((await callAt(at(2))(KVService.range, range('s/1'))).kvs).to.have.length(1);
    });
  });
});
