import { expect } from 'chai';
import {
  KVService,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type DeleteRangeResponse,
  type PutResponse,
  type RangeResponse,
  type TxnResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../gen/mvccpb/kv.js';
import { hangLimitMs, isExhaustive } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import {
  compareNumber,
  compareValue,
  describeError,
  type EtcdClient,
  failure,
  nested,
  put,
  puts,
  range,
  reads,
  remove,
  removes,
  txn,
} from './etcd-client.js';
import { withOneGroup, withOtherGroup } from './clients.js';

const latin1 = (bytes: Buffer): string => bytes.toString('latin1');

/** `key=value`, then the revisions of creation and last change, the version and the lease. */
const showKey = ({ key, value, createRevision, modRevision, version, lease }: KeyValue): string =>
  `${latin1(key)}=${latin1(value)} ${createRevision}/${modRevision}/${version}${lease === 0n ? '' : `/${lease}`}`;

const showRange = ({ header, kvs, count, more }: RangeResponse): string =>
  [`@${header?.revision}`, ...kvs.map(showKey), `${count} in all`, ...(more ? ['more'] : [])].join(', ');
const showPut = ({ header, prevKv }: PutResponse): string =>
  `@${header?.revision}${prevKv === undefined ? '' : `, was ${showKey(prevKv)}`}`;
const showDelete = ({ header, deleted, prevKvs }: DeleteRangeResponse): string =>
  [`@${header?.revision}`, `${deleted} deleted`, ...prevKvs.map((kv) => `was ${showKey(kv)}`)].join(', ');

function showTxn({ header, succeeded, responses }: TxnResponse): string {
  const replies = responses.map(({ response }) => {
    switch (response?.$case) {
      case 'responseRange':
        return showRange(response.value);
      case 'responsePut':
        return showPut(response.value);
      case 'responseDeleteRange':
        return showDelete(response.value);
      case 'responseTxn':
        return showTxn(response.value);
      default:
        return 'nothing';
    }
  });
  return `@${header?.revision} ${succeeded ? 'success' : 'failure'} [${replies.join('; ')}]`;
}

const keysOf = ({ kvs }: RangeResponse): string => kvs.map(({ key }) => latin1(key)).join();

const notGiven = 'INVALID_ARGUMENT etcdserver: key is not provided';
const missingKey = 'INVALID_ARGUMENT etcdserver: key not found';
const duplicate = 'INVALID_ARGUMENT etcdserver: duplicate key given in txn request';
const tooMany = 'INVALID_ARGUMENT etcdserver: too many operations in txn request';
const noLease = 'NOT_FOUND etcdserver: requested lease not found';
const future = 'OUT_OF_RANGE etcdserver: mvcc: required revision is a future revision';
const compacted = 'OUT_OF_RANGE etcdserver: mvcc: required revision has been compacted';

/** What is done, the request, and the expected answer. Each step sees what the steps before it changed. */
type Step = readonly [what: string, answer: () => Promise<string>, expected: string];

/** @param keyPrefixBytes what the clients add to each key */
function declareTests(
  withClients: (body: (clients: EtcdClient[]) => Promise<void>) => Promise<void>,
  keyPrefixBytes = 0,
) {
  let clients: readonly EtcdClient[];
  let calls = 0;
  const it = (title: string, body: () => Promise<void>) =>
    globalThis.it(title, () =>
      withClients((own) => {
        clients = own;
        return body();
      }),
    );

  /** Each call goes to the next replica, because every one must give the same answers. */
  const api = (): EtcdClient => clients[(calls += 1) % 3]!;
  const gets = (...request: Parameters<typeof range>) =>
    api()
      .range(range(...request))
      .then(showRange);
  const writes = (...request: Parameters<typeof put>) =>
    api()
      .put(put(...request))
      .then(showPut);
  const deletes = (...request: Parameters<typeof remove>) =>
    api()
      .deleteRange(remove(...request))
      .then(showDelete);
  const runs = (...request: Parameters<typeof txn>) =>
    api()
      .txn(txn(...request))
      .then(showTxn);
  const compacts = (revision: number) =>
    api()
      .compact({ revision: BigInt(revision), physical: false })
      .then(({ header }) => `@${header?.revision}`);

  /** A serializable read sees only what its replica has applied. A linearizable one makes the replica catch up. */
  const catchUp = () => Promise.all(clients.map((client) => client.range(range('any'))));

  const expectAnswers = async (steps: readonly Step[]): Promise<void> => {
    for (const [what, answer, expected] of steps)
      expect(await answer().catch(describeError), what).to.equal(expected);
  };

  it('to requests for one key', () =>
    expectAnswers([
      ['read an empty store', () => gets('fruit'), '@1, 0 in all'],
      ['create', () => writes('fruit', 'fig'), '@2'],
      ['overwrite', () => writes('fruit', 'plum', { prevKv: true }), '@3, was fruit=fig 2/2/1'],
      ['write the same value', () => writes('fruit', 'plum'), '@4'],
      ['read', () => gets('fruit'), '@4, fruit=plum 2/4/3, 1 in all'],
      ['read the past', () => gets('fruit', '', { revision: 2n }), '@4, fruit=fig 2/2/1, 1 in all'],
      ['read the first revision', () => gets('fruit', '', { revision: 1n }), '@4, 0 in all'],
      ['read the future', () => gets('fruit', '', { revision: 5n }), future],
      [
        'read a negative revision',
        () => gets('fruit', '', { revision: -7n }),
        '@4, fruit=plum 2/4/3, 1 in all',
      ],
      ['delete what is missing', () => deletes('tree'), '@4, 0 deleted'],
      ['delete', () => deletes('fruit', '', true), '@5, 1 deleted, was fruit=plum 2/4/3'],
      ['create again', () => writes('fruit', 'pear', { prevKv: true }), '@6'],
      ['count from one again', () => gets('fruit'), '@6, fruit=pear 6/6/1, 1 in all'],
      ['keep the value', () => writes('fruit', '', { ignoreValue: true }), '@7'],
      ['keep the lease', () => writes('fruit', 'lime', { ignoreLease: true }), '@8'],
      ['see both', () => gets('fruit'), '@8, fruit=lime 6/8/3, 1 in all'],
      ['keep the value of none', () => writes('tree', '', { ignoreValue: true }), missingKey],
      ['keep the lease of none', () => writes('tree', 'oak', { ignoreLease: true }), missingKey],
      [
        'keep and give a value',
        () => writes('fruit', 'x', { ignoreValue: true }),
        'INVALID_ARGUMENT etcdserver: value is provided',
      ],
      [
        'keep and give a lease',
        () => writes('fruit', 'x', { ignoreLease: true, lease: 9n }),
        'INVALID_ARGUMENT etcdserver: lease is provided',
      ],
      ['use an unknown lease', () => writes('fruit', 'x', { lease: 9n }), noLease],
      ['read without key', () => gets(''), notGiven],
      ['write without key', () => writes('', 'x'), notGiven],
      ['delete without key', () => deletes(''), notGiven],
      ['write bytes that are no text', () => writes('\xff\0', '\0\xfe'), '@9'],
      ['read them', () => gets('\xff\0'), '@9, \xff\0=\0\xfe 9/9/1, 1 in all'],
    ]));

  it('to requests for ranges', async () => {
    for (const [key, value] of [
      ['bus/2', 'red'],
      ['bus/10', 'green'],
      ['bus/2', 'blue'],
      ['car', 'amber'],
    ] as const)
      await writes(key, value);
    const keys = (order: SortOrder, target: SortTarget) => () =>
      api()
        .range(range('bus/', 'd', { sortOrder: order, sortTarget: target }))
        .then(keysOf);
    const unknown: unknown = 7;
    const [none, up, down] = [SortOrder.NONE, SortOrder.ASCEND, SortOrder.DESCEND];
    await expectAnswers([
      ['a prefix', () => gets('bus/', 'bus0'), '@5, bus/10=green 3/3/1, bus/2=blue 2/4/2, 2 in all'],
      [
        'all from a key on',
        () => gets('bus/2', '\0', { keysOnly: true }),
        '@5, bus/2= 2/4/2, car= 5/5/1, 2 in all',
      ],
      ['an end before the key', () => gets('car', 'bus'), '@5, 0 in all'],
      ['a limit', () => gets('\0', '\0', { limit: 1n }), '@5, bus/10=green 3/3/1, 3 in all, more'],
      [
        'a limit that cuts off nothing',
        () => gets('car', '\0', { limit: 1n }),
        '@5, car=amber 5/5/1, 1 in all',
      ],
      ['the count', () => gets('\0', '\0', { countOnly: true, limit: 1n }), '@5, 3 in all'],
      [
        'a filter, which the count ignores',
        () => gets('\0', '\0', { minModRevision: 5n }),
        '@5, car=amber 5/5/1, 3 in all',
      ],
      [
        'a filter of creations',
        () => gets('\0', '\0', { maxCreateRevision: 2n }),
        '@5, bus/2=blue 2/4/2, 3 in all',
      ],
      [
        'a serializable read',
        () =>
          catchUp()
            .then(() => api().range(range('car', '', { serializable: true })))
            .then(keysOf),
        'car',
      ],
      ['keys downwards', keys(down, SortTarget.KEY), 'car,bus/2,bus/10'],
      ['changes, ascending by default', keys(none, SortTarget.MOD), 'bus/10,bus/2,car'],
      ['creations', keys(up, SortTarget.CREATE), 'bus/2,bus/10,car'],
      ['values', keys(up, SortTarget.VALUE), 'car,bus/2,bus/10'],
      [
        'an unknown order',
        keys(unknown as SortOrder, SortTarget.KEY),
        'INVALID_ARGUMENT etcdserver: invalid sort option',
      ],
      [
        'an unknown target',
        keys(up, unknown as SortTarget),
        'INVALID_ARGUMENT etcdserver: invalid sort option',
      ],
      ['delete a range', () => deletes('bus/', 'bus0'), '@6, 2 deleted'],
      ['leave the rest', () => gets('\0', '\0'), '@6, car=amber 5/5/1, 1 in all'],
    ]);
  });

  it('to transactions', () =>
    expectAnswers([
      ['do nothing', () => runs([], []), '@1 success []'],
      [
        'create two keys in one revision',
        () => runs([], [puts('a', '1'), puts('b', '2')]),
        '@2 success [@2; @2]',
      ],
      [
        'take the other branch',
        () => runs([compareNumber('a', 'version', '>', 1)], [puts('a', 'x')], [reads('a')]),
        '@2 failure [@2, a=1 2/2/1, 1 in all]',
      ],
      [
        'see what came before',
        () => runs([], [removes('b'), reads('a', 'c'), puts('a', '3', { prevKv: true })]),
        '@3 success [@3, 1 deleted; @3, a=1 2/2/1, 1 in all; @3, was a=1 2/2/1]',
      ],
      [
        'decide all compares first',
        () => runs([], [puts('a', '4'), nested([compareValue('a', '=', '3')], [reads('a')])]),
        '@4 success [@4; @0 success [@4, a=4 2/4/3, 1 in all]]',
      ],
      ['change nothing', () => runs([], [removes('none')]), '@4 success [@4, 0 deleted]'],
      ['undo all after an error', () => runs([], [puts('c', '1'), puts('d', '1', { lease: 5n })]), noLease],
      ['see none of it', () => gets('c'), '@4, 0 in all'],
      ['read the future', () => runs([], [reads('a', '', { revision: 99n })]), future],
      [
        'ignore errors in the branch not taken',
        () => runs([], [], [puts('d', '1', { lease: 5n })]),
        '@4 success []',
      ],
      ['put a key twice', () => runs([], [puts('a', '1'), puts('a', '2')]), duplicate],
      ['put what is deleted', () => runs([], [puts('a2', '1'), removes('a', 'b')]), duplicate],
      [
        'put a key beneath, too',
        () => runs([], [puts('a', '1'), nested([], [], [puts('a', '2')])]),
        duplicate,
      ],
      [
        'put a key in branches that exclude each other',
        () => runs([], [nested([], [puts('a', '5')], [puts('a', '6')])]),
        '@5 success [@0 success [@5]]',
      ],
      [
        '128 operations',
        () =>
          runs(
            [],
            Array.from({ length: 128 }, () => reads('zz')),
          ).then((text) => text.slice(0, 10)),
        '@5 success',
      ],
      [
        '129 operations',
        () =>
          runs(
            [],
            Array.from({ length: 129 }, () => reads('zz')),
          ),
        tooMany,
      ],
      [
        '129 compares',
        () =>
          runs(
            Array.from({ length: 129 }, () => compareNumber('a', 'version', '>', 0)),
            [],
          ),
        tooMany,
      ],
      ['a put without key', () => runs([], [puts('', '1')]), notGiven],
      ['a compare without key', () => runs([compareNumber('', 'version', '=', 0)], []), notGiven],
      [
        'an empty operation',
        () => failure(api().txn({ ...txn([], []), success: [{ request: undefined }] })),
        missingKey,
      ],
    ]));

  it('to compares', async () => {
    for (const [key, value] of [
      ['k1', 'm'],
      ['k2', 'n'],
      ['k2', 'o'],
    ] as const)
      await writes(key, value);
    // As in etcd, a transaction that only compares is serializable.
    await catchUp();
    const holds = async (compare: ReturnType<typeof compareValue>) =>
      (await api().txn(txn([compare], []))).succeeded;
    const cases = [
      [compareValue('k1', '=', 'm'), true],
      [compareValue('k1', '<', 'ma'), true],
      [compareValue('k1', '>', 'm'), false],
      [compareValue('none', '=', ''), false],
      [compareValue('none', '!=', 'x'), false],
      [compareNumber('none', 'version', '=', 0), true],
      [compareNumber('none', 'createRevision', '<', 1), true],
      [compareNumber('k2', 'version', '=', 2), true],
      [compareNumber('k2', 'createRevision', '=', 3), true],
      [compareNumber('k2', 'modRevision', '=', 4), true],
      [compareNumber('k2', 'lease', '=', 0), true],
      [compareNumber('k1', 'version', '>', 0, 'l'), true],
      [compareNumber('k1', 'version', '>', 1, 'l'), false],
      [compareNumber('x', 'version', '=', 0, 'z'), true],
    ] as const;
    for (const [index, [compare, expected]] of cases.entries())
      expect(await holds(compare), `compare ${index}`).to.equal(expected);
  });

  it('to compactions', async () => {
    for (const value of ['1', '2', '3']) await writes('k', value);
    await deletes('k');
    await expectAnswers([
      ['compact', () => compacts(3), '@5'],
      ['the same again', () => compacts(3), compacted],
      ['an earlier revision', () => compacts(2), compacted],
      ['no revision', () => compacts(0), compacted],
      ['the future', () => compacts(6), future],
      ['read before it', () => gets('k', '', { revision: 2n }), compacted],
      ['read at it', () => gets('k', '', { revision: 3n }), '@5, k=2 2/3/2, 1 in all'],
      ['read after it', () => gets('k', '', { revision: 4n }), '@5, k=3 2/4/3, 1 in all'],
      ['a transaction before it', () => runs([], [reads('k', '', { revision: 2n })]), compacted],
    ]);
  });

  it('to long requests, and stays available', async () => {
    const mebibyte = 1024 * 1024;
    const value = (mebibytes: number) => 'v'.repeat(mebibytes * mebibyte);
    await expectAnswers([
      ['1.4 MiB', () => writes('long', value(1.4)), '@2'],
      ['1.4 MiB again', () => writes('long', value(1.4)), '@3'],
      ['1.6 MiB', () => writes('long', value(1.6)), 'INVALID_ARGUMENT etcdserver: request is too large'],
      [
        '4 MiB',
        () => writes('long', value(4)),
        `RESOURCE_EXHAUSTED grpc: received message larger than max (${4 * mebibyte + 11 + keyPrefixBytes} vs. ${2 * mebibyte})`,
      ],
      ['a short one', () => writes('short', 'x'), '@4'],
    ]);
    // A busy machine can lose its leader for a moment. Clients of etcd repeat reads then.
    const { kvs } = await until('the store answers', hangLimitMs, () =>
      api()
        .range(range('long'))
        .catch(() => undefined),
    );
    expect(kvs[0]!.value.length).to.equal(Math.floor(1.4 * mebibyte));
  });

  it('with lists of any length, in one message and in a stream', async () => {
    const count = 20;
    const value = 'x'.repeat(1_000_000);
    for (let index = 0; index < count; index += 1) await writes(`list/${10 + index}`, value);
    const whole = await api().range(range('list/', 'list0'));
    expect(whole.kvs.map(({ value: { length } }) => length)).to.deep.equal(
      Array<number>(count).fill(value.length),
    );

    const kvs: KeyValue[] = [];
    const counts: (bigint | undefined)[] = [];
    for await (const { rangeResponse } of api().stream(KVService.rangeStream, range('list/', 'list0'))) {
      kvs.push(...rangeResponse!.kvs);
      counts.push(rangeResponse!.header && rangeResponse!.count);
    }
    expect(kvs.map(showKey)).to.deep.equal(whole.kvs.map(showKey));
    expect(counts).to.deep.equal([...Array<undefined>(count - 1).fill(undefined), BigInt(count)]);
  });

  it('to range streams without order and filters only', async () => {
    const streamed = async (changes: Parameters<typeof range>[2]): Promise<string> => {
      const answers: string[] = [];
      for await (const { rangeResponse } of api().stream(KVService.rangeStream, range('\0', '\0', changes)))
        answers.push(showRange(rangeResponse!));
      return answers.join('; ');
    };
    await expectAnswers([
      ['an empty store', () => streamed({}), '@1, 0 in all'],
      ['a write', () => writes('a', '1'), '@2'],
      ['another write', () => writes('b', '1'), '@3'],
      ['a limit', () => streamed({ limit: 1n }), '@3, a=1 2/2/1, 2 in all, more'],
      ['the count', () => streamed({ countOnly: true }), '@3, 2 in all'],
      [
        'an order',
        () => streamed({ sortOrder: SortOrder.DESCEND }),
        'UNIMPLEMENTED RangeStream does not support custom sort orders',
      ],
      [
        'a filter',
        () => streamed({ minModRevision: 2n }),
        'UNIMPLEMENTED RangeStream does not support revision filters',
      ],
    ]);
  });
}

describe('the KV service of etcd answers as specified', () => declareTests(withOneGroup));
if (isExhaustive)
  describe('the KV service of etcd answers alike for keys in another group', () =>
    declareTests(withOtherGroup, 4));
