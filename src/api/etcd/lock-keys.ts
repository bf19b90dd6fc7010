import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  KVService as service,
  type RequestOp,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { Version } from '../../state/mvcc/version.js';
import type { CalledReplica, Caller } from '../caller.js';
import { GroupUnavailable } from '../shards/placement.js';
import type { GroupQueries } from '../shards/queries.js';
import type { RoutedFeed } from '../shards/routed-feed.js';
import { SpreadRange } from '../shards/spread-range.js';
import { requestFor } from './range.js';
import { transactionOf } from './transaction-wire.js';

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

export interface Listed {
  readonly revision: number;
  readonly versions: readonly Version[];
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

/** The keys of locks and elections, in whichever group they are. A call waits at the replica that has received it. */
export class LockKeys {
  constructor(
    readonly backend: CalledReplica,
    readonly feed: RoutedFeed,
    private readonly queries: GroupQueries | undefined,
  ) {}

  /** @throws CallError, StoreRefused */
  async change(change: ClaimChange, caller: Caller, reveals: readonly KeyRange[] = []): Promise<Changed> {
    const request = requestOf(change);
    const here = async (): Promise<Changed> => {
      const { revision, succeeded } = await caller.run(
        { kind: 'transaction', transaction: transactionOf(request) },
        reveals,
      );
      return { revision, succeeded: succeeded[0] === true };
    };
    const router = this.queries?.router;
    if (router === undefined) return here();
    const there = async (group: number): Promise<Changed> => {
      const { header, succeeded } = await router.call(group, service.txn, request);
      return { revision: Number(header?.revision ?? 0), succeeded };
    };
    return here().catch((error: unknown) => router.follow(error, { here, there }, caller.signal));
  }

  /** Includes all changes that this replica has made or applied. It checks no rights, and waits for groups that are down. */
  async list(range: KeyRange, signal: CancelSignal, revision?: number): Promise<Listed> {
    const { queries, backend } = this;
    while (queries?.local.hasLanes === true) {
      try {
        const request = {
          ...requestFor({ key: range.key, end: range.end ?? `${range.key}\0` }),
          revision: BigInt(revision ?? 0),
        };
        return await new SpreadRange(queries, request, backend.view().copyMemory(), signal).read();
      } catch (error) {
        if (!(error instanceof GroupUnavailable) || signal.aborted) throw error;
      }
    }
    const [view, versions] = [backend.view(), new Array<Version>()];
    await view.scan(range, (version) => versions.push(version), revision);
    return { revision: view.revision, versions };
  }

  /** As `list`, but linearizable, and only for a client that may read the keys. */
  async read(range: KeyRange, caller: Caller, signal: CancelSignal): Promise<Listed> {
    await caller.read([], false);
    caller.checkRead([range]);
    const listed = await this.list(range, signal);
    // Permissions can have changed while other groups were asked.
    caller.checkRead([range]);
    return listed;
  }
}
