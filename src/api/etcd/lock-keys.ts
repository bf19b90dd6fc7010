import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type RequestOp,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import type { Outcome } from '../../state/mvcc/transaction.js';
import type { Version } from '../../state/mvcc/version.js';
import { rightsOf, type Call } from '../call/call.js';
import { changeTask, noRanges, stateTask, unchanged, type Detour, type TaskRunner } from '../call/task.js';
import type { Visit } from './shared-scans.js';
import { transactionOf } from './transaction-wire.js';
import type { WatchFeed } from './watch-feed.js';

export interface ClaimChange {
  readonly key: string;
  /** The change requires the key that was created then; 0 requires that none exists. */
  readonly createRevision?: number;
  /** Without it, the key is deleted. */
  readonly put?: { readonly value: string; readonly lease: bigint };
}

export interface Changed {
  readonly revision: number;
  readonly succeeded: boolean;
}

export interface Found {
  readonly revision: number;
  readonly version: Version | undefined;
}

function requestOf({ key: text, createRevision, put }: ClaimChange): TxnRequest {
  const [key, rangeEnd] = [fromBinaryString(text), Buffer.alloc(0)];
  const request: RequestOp['request'] = put
    ? {
        $case: 'requestPut',
        value: {
          key,
          value: fromBinaryString(put.value),
          lease: put.lease,
          prevKv: false,
          ignoreValue: false,
          ignoreLease: false,
        },
      }
    : { $case: 'requestDeleteRange', value: { key, rangeEnd, prevKv: false } };
  const targetUnion = { $case: 'createRevision', value: BigInt(createRevision ?? 0) } as const;
  const compare = { key, rangeEnd, result: CompareResult.EQUAL, target: CompareTarget.CREATE, targetUnion };
  return { compare: createRevision === undefined ? [] : [compare], success: [{ request }], failure: [] };
}

/** Reads and writes the keys of locks and elections. */
export class LockKeys {
  constructor(
    protected readonly tasks: TaskRunner,
    readonly feed: WatchFeed,
  ) {}

  /** @throws CallError, StoreRefused */
  change(change: ClaimChange, call: Call, reveals = noRanges): Promise<Changed> {
    const request = requestOf(change);
    const respond = ({ revision, succeeded }: Outcome): Changed => ({
      revision,
      succeeded: succeeded[0] === true,
    });
    const task = changeTask({ kind: 'transaction', transaction: transactionOf(request) }, respond, reveals);
    return this.tasks.run(task, call, this.detourOf?.(request));
  }

  protected detourOf?(request: TxnRequest): Detour<Changed>;

  /** Includes all changes that this replica has made or applied, and returns its revision. It checks no rights. */
  async scan(range: KeyRange, visit: Visit, signal: CancelSignal, revision?: number): Promise<number> {
    const view = this.tasks.replica.view();
    await view.scan(range, visit, revision, () => signal.aborted);
    return view.revision;
  }

  /** As `scan`, for one key. */
  async get(key: string, signal: CancelSignal, atRevision?: number): Promise<Found> {
    let version: Version | undefined;
    const revision = await this.scan(oneKey(key), (found) => (version = found), signal, atRevision);
    return { revision, version };
  }

  /** Makes a read linearizable, and runs it only for a client that may read the keys. */
  async confirmed<Result>(range: KeyRange, call: Call, read: () => Promise<Result>): Promise<Result> {
    await this.tasks.run(stateTask(unchanged), call);
    rightsOf(call)?.checkRead([range]);
    const result = await read();
    // Permissions can have changed meanwhile.
    rightsOf(call)?.checkRead([range]);
    return result;
  }
}
