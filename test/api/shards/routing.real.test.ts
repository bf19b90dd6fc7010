import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { KVService, MaintenanceService } from '../../../gen/etcdserverpb/rpc.js';
import { Groups } from '../../support/groups.js';
import { callOptions, RawClient } from '../../support/raw-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import {
  compareNumber,
  failure,
  nested,
  put,
  puts,
  range,
  reads,
  remove,
  removes,
  txn,
} from '../etcd/etcd-client.js';
import { withGroups } from './three-groups.js';

describe('a cluster with shards', () => {
  it('serves any key at any replica, in the lane of its group and under one cluster id', () =>
    withGroups(async (groups, at) => {
      const headers = [];
      for (const group of groups.numbers)
        for (const key of ['plain', 't/a/1'])
          headers.push((await at(group).put(put(key, `${group}`))).header!);
      expect(headers.map(({ revision }) => Number(revision % 1024n))).to.deep.equal([1, 2, 1, 2, 1, 2]);
      expect(new Set(headers.map(({ clusterId }) => clusterId))).to.have.length(1);
      const response = await fetch(`http://${groups.endpoints(3)[0]!}/v3/kv/range`, {
        ...{ method: 'POST', headers: { 'content-type': 'application/json' } },
        body: JSON.stringify({ key: btoa('t/a/1') }),
      });
      expect(await response.json()).to.have.nested.property('kvs[0].value', btoa('3'));
      const long = 'x'.repeat(1_400_000);
      for (let index = 0; index < 10; index += 1) await at(3).put(put(`t/a/${index}`, long));
      await groups.move('t/a/', 3);
      const { kvs } = await at(1).range(range('t/a/', 't/a0'));
      expect(kvs.filter(({ value }) => value.toString() === long)).to.have.length(10);
      const streamed = await at(2)
        .stream(KVService.rangeStream, range('t/a/', 't/a0', { keysOnly: true }))
        .next();
      expect(streamed.value).to.have.nested.property('rangeResponse.kvs.length', 10);
      expect((await at(2).deleteRange(remove('t/a/', 't/a0'))).deleted).to.equal(10n);
    }));

  it('runs a retry once and repeats its response, after its keys have moved', () =>
    withGroups(async (groups, at) => {
      for (const key of ['t/a/1', 't/a/2']) await at(1).put(put(key, 'old'));
      const all = reads('t/a/', 't/a0');
      const request = txn(
        [],
        [
          all,
          puts('t/a/1', 'new', { prevKv: true }),
          all,
          nested([], [removes('t/a/2', 't/a/9', true)]),
          all,
        ],
      );
      const named = async (group: number) =>
        (await at(group, { 'synod-request-id': 'once' }).txn(request)).responses;
      const raw = groups.numbers.map((group) => groups.owned(new RawClient(groups.endpoints(group)[0]!)));
      const { clientId } = await raw[2]!.openSession({}, callOptions);
      const append = {
        key: 't/a/log',
        value: 'x',
        session: { clientId, sequence: 1, acknowledgedThrough: 0 },
      };
      const first = await named(1);
      await raw[0]!.append(append, callOptions);
      await groups.move('t/a/', 1);
      const atHome = { ...append, session: { ...append.session, sequence: 2 } };
      await raw[0]!.append(atHome, callOptions);
      const { kvs } = await at(1).range(range('t/a/', 't/a0'));
      for (const owner of [3, 1, 2]) {
        await groups.move('t/a/', owner);
        for (const client of raw)
          for (const retry of [append, atHome]) await client.append(retry, callOptions);
        expect(await named(3)).to.deep.equal(first);
        expect((await at(1).range(range('t/a/', 't/a0'))).kvs).to.deep.equal(kvs);
      }
      const unchanged = compareNumber('t/a/1', 'modRevision', '=', Number(kvs[0]!.modRevision));
      expect((await at(1).txn(txn([unchanged], [puts('t/a/1', 'last')]))).succeeded).to.equal(true);
      const { header } = await at(2).range(range('t/a/1'));
      await at(2).compact({ revision: header!.revision, physical: false });
      await groups.move('t/a/', 3);
      expect(await failure(named(1))).to.equal('UNAVAILABLE etcdserver: request timed out');
      const past = { revision: header!.revision - 1n };
      for (const call of [
        () => at(3).range(range('t/a/1', '', past)),
        ...[[], [puts('t/a/3', '')]].map(
          (rest) => () => at(3).txn(txn([], [reads('t/a/1', '', past), ...rest])),
        ),
      ])
        expect(await failure(call())).to.include('has been compacted');
    }));

  it('rejects what would need several groups', () =>
    withGroups(async (groups, at) => {
      const { ID } = await at(1).leaseGrant({ TTL: 600n, ID: 0n });
      const refusals: [() => Promise<unknown>, string][] = [
        [
          () => at(1).txn(txn([], [puts('t/b/x', '')], [puts('t/c/y', '')])),
          '"t/b/x" and "t/c/y" are in different units; see synod shard rules',
        ],
        [() => at(3).txn(txn([], [reads('plain'), reads('t/b/x')])), 'different units'],
        [() => at(1).deleteRange(remove('\0', '\0')), 'different units'],
        [() => at(3).txn(txn([], [puts('t/b/x', '', { lease: ID }), puts('t/a/x', '')])), 'different units'],
        [() => at(1).stream(MaintenanceService.snapshot, {}).next(), 'the keys of one group only'],
      ];
      for (const [call, text] of refusals)
        expect(await failure(call()))
          .to.match(/^FAILED_PRECONDITION/)
          .and.include(text);
      await groups.expectKeyCounts([0, 0, 0]);
    }));

  it('adds a cluster that has no leader at the first attempt', () =>
    Groups.with({ groups: 2, replicas: 2 }, async (groups) => {
      await groups.stop(2, groups.replicas(2).slice(1));
      await until(
        'the leader is lost',
        hangLimitMs,
        () => !groups.replicas(2)[0]!.status().serving || undefined,
      );
      const [numbers] = await Promise.all([groups.join(2), sleep(300).then(() => groups.start(2))]);
      expect(numbers).to.deep.equal([2]);
    }));

  it('needs no other group for a clerk that reaches the owner', () =>
    withGroups(async (groups) => {
      groups.isLost = () => true;
      const clerk = groups.clerk();
      await clerk.append('t/a/1', 'x');
      await groups.stop(1);
      await clerk.append('t/a/1', 'y');
      expect(await clerk.get('t/a/1')).to.equal('xy');
    }));

  it('serves a clerk that cannot reach the addresses in the map', () =>
    withGroups(
      async (groups) => {
        const clerk = groups.clerk();
        await clerk.append('t/a/1', 'x');
        expect(await clerk.putHash('t/a/1', 'y')).to.equal('x');
        await groups.expectKeyCounts([0, 1, 0]);
      },
      { advertise: 'unix:/nonexistent/synod.sock' },
    ));
});
