import * as fc from 'fast-check';
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RequestOp,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';

/** The numbers of an enum, also that of unknown values. */
const valuesOf = <Value>(names: Record<string, string | Value>): Value[] =>
  Object.values(names).filter((value): value is Value => typeof value === 'number');

const bytes = fc
  .array(fc.constantFrom(0, 0x61, 0x62, 0xff), { maxLength: 3 })
  .map((array) => Buffer.from(array));
const absentOr = <Value>(value: fc.Arbitrary<Value>, absent: Value) =>
  fc.oneof({ weight: 6, arbitrary: fc.constant(absent) }, { weight: 1, arbitrary: value });
const flag = absentOr(fc.boolean(), false);
const rangeEnd = absentOr(bytes, Buffer.alloc(0));
const numbers = fc.constantFrom(0n, 1n, 300n, 2n ** 53n - 1n, 2n ** 53n, 2n ** 63n - 1n, -1n);
const number = absentOr(numbers, 0n);

const compares = fc.record({
  result: fc.constantFrom(...valuesOf(Compare_CompareResult)),
  target: fc.constantFrom(...valuesOf(Compare_CompareTarget)),
  ...{ key: bytes, rangeEnd },
  targetUnion: fc.oneof(
    fc.constant(undefined),
    fc.record({
      $case: fc.constantFrom('version', 'createRevision', 'modRevision', 'lease'),
      value: numbers,
    }),
    fc.record({ $case: fc.constant('value'), value: bytes }),
  ),
});

const ranges = fc
  .record({
    ...{
      key: bytes,
      rangeEnd,
      limit: number,
      revision: number,
      minModRevision: number,
      maxModRevision: number,
    },
    ...{
      minCreateRevision: number,
      maxCreateRevision: number,
      sortOrder: absentOr(fc.constantFrom(...valuesOf(RangeRequest_SortOrder)), RangeRequest_SortOrder.NONE),
    },
    ...{
      sortTarget: absentOr(
        fc.constantFrom(...valuesOf(RangeRequest_SortTarget)),
        RangeRequest_SortTarget.KEY,
      ),
      serializable: flag,
      keysOnly: flag,
      countOnly: flag,
    },
  })
  .map((range) => ({ ...RangeRequest.decode(Buffer.alloc(0)), ...range }));
const puts = fc.record({
  ...{ key: bytes, value: bytes, lease: number, prevKv: flag, ignoreValue: flag, ignoreLease: flag },
});
const deletions = fc.record({ key: bytes, rangeEnd, prevKv: flag });

const operation = <Name extends string, Value>($case: Name, value: fc.Arbitrary<Value>) =>
  fc.record({ request: fc.record({ $case: fc.constant($case), value }) });

/** Any requests for transactions, also invalid ones. */
export const { request: transactionRequests } = fc.letrec<{ request: TxnRequest; operation: RequestOp }>(
  (tie) => ({
    operation: fc.oneof(
      { maxDepth: 2 },
      { weight: 4, arbitrary: operation('requestPut', puts) },
      { weight: 4, arbitrary: operation('requestRange', ranges) },
      { weight: 4, arbitrary: operation('requestDeleteRange', deletions) },
      { weight: 1, arbitrary: operation('requestTxn', tie('request')) },
    ),
    request: fc.record({
      compare: fc.array(compares, { maxLength: 2 }),
      success: fc.array(tie('operation'), { maxLength: 3 }),
      failure: fc.array(tie('operation'), { maxLength: 2 }),
    }),
  }),
);
