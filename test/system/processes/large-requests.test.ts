import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { Clerk } from '../../../src/index.js';
import { failure, put, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { flaggedCluster, ids, type FlaggedCluster } from './flagged-cluster.js';
import { enginesFor } from './member-cluster.js';

const mebibyte = 2 ** 20;
const tooLarge = 'INVALID_ARGUMENT etcdserver: request is too large';
const tooMany = 'INVALID_ARGUMENT etcdserver: too many operations in txn request';

/** A transaction with `prevKv` takes the generated decoder, and one without it the fast one. */
const manyPuts = (count: number, prevKv: boolean) =>
  txn(
    [],
    Array.from({ length: count }, (_, index) => puts(`small/${index}`, '', { prevKv })),
  );

for (const engine of enginesFor('large requests')) {
  describe(`a cluster of ${engine} with raised request limits`, () => {
    let cluster: FlaggedCluster;
    const values = new Map<string, string>();

    async function write(id: number, bytes: number) {
      const [key, value] = [`large/${values.size}`, randomBytes(bytes / 2).toString('hex')];
      values.set(key, value);
      await cluster.client(id).put(put(key, value));
    }

    async function expectValuesAt(id: number) {
      const clerk = new Clerk({ endpoints: [cluster.addresses[id - 1]!], timeoutMs: hangLimitMs });
      const first = await clerk.get('large/0').finally(() => clerk.close());
      expect(first === values.get('large/0'), 'the value that a clerk reads').to.equal(true);
      for (const [key, value] of values) {
        const { kvs } = await cluster.client(id).range(range(key));
        expect(Buffer.from(value).equals(kvs[0]!.value), `${key} at replica ${id}`).to.equal(true);
      }
    }

    before(async () => {
      cluster = await flaggedCluster([
        '--engine',
        engine,
        '--max-request-bytes',
        '10MiB',
        '--max-txn-ops',
        '1000',
      ]);
      await cluster.start();
    });
    after(() => cluster.close());

    it('accepts requests up to the limits, and no larger ones', async () => {
      await Promise.all(ids.map((id) => write(id, 10 * mebibyte - 100)));
      expect(await failure(cluster.client(1).put(put('k', 'v'.repeat(10 * mebibyte))))).to.equal(tooLarge);
      for (const prevKv of [false, true]) {
        expect((await cluster.client(2).txn(manyPuts(1000, prevKv))).responses).to.have.length(1000);
        expect(await failure(cluster.client(2).txn(manyPuts(1001, prevKv)))).to.equal(tooMany);
      }
    });

    it('lets a clerk list the largest values, and watch one replace another', async () => {
      const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
      try {
        const listed: string[] = [];
        for await (const { key } of clerk.list({ prefix: 'large/' })) listed.push(key);
        expect(listed).to.deep.equal([...values.keys()]);
        const changes = await clerk.watch('large/0');
        const value = values.get('large/0')!;
        await cluster.client(1).put(put('large/0', value));
        expect(await changes.next()).to.nested.include({
          'value.entry.bytes.length': value.length,
          'value.previous.bytes.length': value.length,
        });
      } finally {
        await clerk.close();
      }
    });

    it('keeps values that are larger than a segment through an absence and a crash', async () => {
      await cluster.kill([3]);
      await cluster.client(1).range(range('any'));
      for (let count = 0; count < 2; count += 1) await write(1, 4 * mebibyte);
      await cluster.kill([1, 2]);
      await cluster.start();
      await expectValuesAt(3);
    });

    it('applies the lowest limits of its members, and keeps the larger values', async () => {
      await cluster.kill([2]);
      await cluster.start([2], ['--engine', engine, '--max-request-bytes', '1024']);
      await until(
        'the limits are lower',
        hangLimitMs,
        async () => (await failure(cluster.client(1).txn(manyPuts(129, false)))) === tooMany || undefined,
      );
      expect(await failure(cluster.client(1).put(put('k', 'v'.repeat(1024))))).to.equal(tooLarge);
      await expectValuesAt(2);
    });
  });
}
