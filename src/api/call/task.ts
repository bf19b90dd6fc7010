import { invalidArgument } from '../../replica/requests/call-errors.js';
import type { ListTurn } from '../../replica/queue/list-turn.js';
import type { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { KeySet } from '../../state/auth/key-set.js';
import type { EncodedStoreOperation } from '../../state/codec/encoded-write.js';
import { encodeStoreOperation } from '../../state/codec/store-wire.js';
import type { WriteRequest } from '../../state/codec/wire.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { Outcome, Transaction } from '../../state/mvcc/transaction.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { GetOperation, Result, SessionOperation, SessionRequest } from '../../state/operation.js';
import type { ReadView } from '../../state/reads/read-view.js';
import type { RequestMemory } from '../../state/reads/request-memory.js';
import { storeOperationProblem } from '../../state/writes/checks.js';
import type { User } from '../access/policy.js';
import type { KeysOfLease } from '../access/rights.js';
import type { RangeReply } from './range-reply.js';
import type { TrafficCount } from '../traffic/traffic-count.js';
import type { Call, CalledReplica } from './call.js';
import type { Reply } from './context.js';

/**
 * A handler does not use the replica directly. It returns a task, which declares the keys and leases of one read or write, and how
 * its result becomes a response. The stages check and route the task by that declaration, so a handler knows neither users nor groups.
 */

type Responding<Response> = Response | Promise<Response>;

export interface ReadTask<Response> {
  readonly kind: 'read';
  /** The view must be used for these only. */
  readonly ranges: readonly KeyRange[];
  readonly isSerializable: boolean;
  /** The highest revision that the request names; 0 if it names none. */
  readonly revision: number;
  /** True for a `Range`, whose keys may be in several units, unlike those of a transaction. */
  readonly isRange: boolean;
  /** Whether the response has any number of keys or leases, although the task has no range. */
  readonly listsKeys?: boolean;
  readonly respond: (view: ReadView, revision: number) => Responding<Response>;
}

/** An operation on the versioned store. It fails with `StoreRefused` if the store rejects it. */
export interface ChangeTask<Response> {
  readonly kind: 'change';
  readonly operation: SessionOperation;
  readonly write: EncodedStoreOperation;
  /** The keys whose previous values the response will contain. */
  readonly reveals: readonly KeyRange[];
  readonly respond: (outcome: Outcome, signal?: CancelSignal) => Responding<Response>;
}

/** A request of `KVService`. */
export type TextRequest = GetOperation | WriteRequest | SessionRequest;

export type Task<Response> =
  | ReadTask<Response>
  | ChangeTask<Response>
  | { readonly kind: 'renew'; readonly id: LeaseId; readonly respond: () => Response }
  | { readonly kind: 'text'; readonly request: TextRequest; readonly respond: (result: Result) => Response };

export const noRanges: readonly KeyRange[] = [];

export const unchanged = <Value>(value: Value): Value => value;

/** @throws CallError if the operation is invalid */
export function changeTask<Response>(
  operation: SessionOperation,
  respond: ChangeTask<Response>['respond'],
  reveals = noRanges,
): ChangeTask<Response> {
  const problem = storeOperationProblem(operation);
  if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
  return { kind: 'change', operation, write: encodeStoreOperation(operation), reveals, respond };
}

/** A linearizable read of no key, but of the leases or the revision. */
export const stateTask = <Response>(respond: ReadTask<Response>['respond']): ReadTask<Response> => ({
  kind: 'read',
  ranges: noRanges,
  isSerializable: false,
  revision: 0,
  isRange: false,
  respond,
});

export const textTask = (request: TextRequest): Task<Result> => ({
  kind: 'text',
  request,
  respond: unchanged,
});

/** The key of a linearizable `Range` for the present value of one key; undefined for any other read. */
export const onlyKeyOf = ({
  ranges,
  isRange,
  isSerializable,
  revision,
}: ReadTask<unknown>): string | undefined =>
  isRange && !isSerializable && revision === 0 && ranges[0]?.end === undefined ? ranges[0]?.key : undefined;

/** Passes tasks through the stages of one replica. */
export interface TaskRunner {
  readonly replica: CalledReplica;
  /** Undefined if the replica offers no shards. */
  readonly groups: OtherGroups | undefined;
  /** Each counts the tasks for as long as it is in this set. */
  readonly traffic: Set<TrafficCount>;
  /** @param detour without it, a task for another group is rejected */
  run<Response>(task: Task<Response>, call: Call, detour?: Detour<Response>): Promise<Response>;
}

/** One passage of a task through the stages. */
export interface Attempt<Response> {
  readonly tasks: TaskRunner;
  readonly task: Task<Response>;
  readonly call: Call;
  readonly detour: Detour<Response> | undefined;
  /** The fence of the state against which the permissions were checked, and the user that had them (R23). */
  fence: number;
  user: User | undefined;
  /** The keys of the task's leases, if other groups had to be asked for them. */
  keysOfLease: KeysOfLease | undefined;
  /** Counts the keys of the task's ranges against the memory that all tasks share. */
  memory: RequestMemory | undefined;
  /** Undefined unless the task reads a range. */
  turn: ListTurn | undefined;
}

/** A stage with all that follow it. It can throw as well as reject. */
export type TaskStep = <Response>(attempt: Attempt<Response>) => Promise<Response>;

/** Completes a permitted task that this group does not serve. */
export type Detour<Response> = (refusal: CallError, attempt: Attempt<Response>) => Promise<Response>;

/** What the stages need of the other groups. */
export interface OtherGroups {
  /** Whether a second group was ever added. */
  readonly exist: boolean;
  /** By what the response is. */
  readonly detours: {
    readonly call: Detour<Reply>;
    readonly range: Detour<RangeReply>;
    readonly text: Detour<Result>;
    readonly renewal: Detour<Uint8Array>;
  };
  /** Closes the revision that a task names (S19). Returns undefined if this group has reached it. */
  closeNamed(task: Task<unknown>, signal: CancelSignal): Promise<void> | undefined;
  readonly leases: {
    keyOutside(id: LeaseId, permitted: KeySet, signal: CancelSignal): Promise<string | undefined>;
    withLeases<Response>(
      transaction: Transaction,
      write: () => Promise<Response>,
      call: Call,
    ): Promise<Response>;
  };
  /** Returns the state version of the group of a call's session, or undefined if it is this one. */
  relayedStateVersion(call: Call): Promise<number | undefined>;
  publishCompaction(): Promise<void>;
}
