import { expect } from 'chai';
import { KVServiceService } from '../../../../gen/synod/kv/v1/kv.js';
import { ClerkError } from '../../../../src/index.js';
import { EtcdClient, failure } from '../../../api/etcd/etcd-client.js';
import { rejection } from '../../../support/rejection.js';
import { begin, keys, ownersIn, replicated, shardScenario, written } from './lab.js';

describe('shardkv', () => {
  shardScenario(
    'static shards: a group serves its own keys and no others',
    async (groups) => {
      const owners = ownersIn(await begin(groups, 2, 3));
      const check = await written(groups.clerk());
      const keysOf = (group: number) => keys.filter((_, shard) => owners[shard] === group);
      expect(keysOf(2)).to.have.length(5);
      const direct = groups.owned(new EtcdClient(groups.endpoints(2)[0]!, { 'synod-direct': 'true' }));
      const foreign = { key: keysOf(3)[0]!, value: 'wrong', session: undefined };
      for (const call of [
        () => direct.unary(KVServiceService.get)(foreign),
        () => direct.unary(KVServiceService.put)(foreign),
      ])
        expect(await failure(call())).to.equal(
          'FAILED_PRECONDITION synod: not executed; send this request to group 3',
        );
      await groups.stop(3);
      await check(keysOf(2));
      const clerk = groups.clerk();
      const errors = await Promise.all(
        keysOf(3).map((key) => rejection(clerk.get(key, { timeoutMs: 500 }), ClerkError)),
      );
      expect(new Set(errors.map(({ kind }) => kind))).to.have.keys('timed-out');
      await groups.start(3);
      await check();
      await groups.stop(1);
      await check(keys, groups.clerk(2));
    },
    { groups: 3, replicas: replicated },
  );

  shardScenario(
    'join, then leave, then the former owner is switched off',
    async (groups) => {
      await begin(groups, 2);
      const check = await written(groups.clerk());
      await groups.join(3);
      await check();
      await groups.leave(2);
      await check();
      await groups.settled();
      await groups.stop(2);
      await check();
    },
    { groups: 3, replicas: replicated },
  );
});
