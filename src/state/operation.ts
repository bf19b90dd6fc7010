import type { Login } from './administration.js';
import type { AuthChange } from './auth/changes.js';
import type { ImportStep } from './import/steps.js';
import type { StoreOperation } from './mvcc/operation.js';
import type { Outcome, StoreRefusal } from './mvcc/transaction.js';
import type { LeaseId } from './mvcc/version.js';
import type { MemberCommand, MemberResult } from '../replicated-log/membership.js';
import type { Owner } from './auth/owner.js';
import type { LimitsCommand } from './quotas/quota.js';
import type { CountPrefix } from './quotas/meter.js';
import type { QuotaChange } from './quotas/table.js';
import type { ShardCommand, ShardResult } from './messages/shards.js';

declare const brand: unique symbol;

/** Identifies a session. Issued in ascending log order, and never reused, not even by another cluster. */
export type ClientId = number & { readonly [brand]: 'ClientId' };

const isClientId = (value: number): value is ClientId => Number.isSafeInteger(value) && value > 0;

/** @throws RangeError if `value` is not a whole number from 1 */
export function clientId(value: number): ClientId {
  if (!isClientId(value)) throw new RangeError(`client_id ${value} is not a whole number from 1`);
  return value;
}

/** Makes a write safe to retry: each pair of client id and sequence is applied once. */
export interface Session {
  readonly clientId: ClientId;
  readonly sequence: number;
  /** The client needs no reply to any sequence up to this one. */
  readonly acknowledgedThrough: number;
}

export interface GetOperation {
  readonly kind: 'get';
  readonly key: string;
}

export interface WriteOperation {
  readonly kind: 'put' | 'append' | 'put-hash';
  readonly key: string;
  readonly value: string;
}

export type Operation = GetOperation | WriteOperation;

/** A write of a client, which must run at most once. `store-write` exists from state version 4 on. */
export type WriteCommand = {
  /** Undefined if the session of the batch covers the write, from state version 11 on. */
  readonly session: Session | undefined;
  /** Names the write, so that copies of it do not run; see `RecentRequests`. */
  readonly requestId?: string;
} & (
  | { readonly kind: 'write'; readonly operation: WriteOperation }
  | { readonly kind: 'store-write'; readonly operation: SessionOperation }
);

/** A command in the replicated log. Contains the arguments of an operation, never its result. */
export type Command =
  | GetOperation
  | WriteCommand
  /** `idOffset` is random, or 0 if the command was proposed by software without state version 2; see `Sessions.open`. */
  | { readonly kind: 'open-session'; readonly idOffset: number; readonly owner?: Owner }
  | { readonly kind: 'close-session'; readonly clientId: ClientId; readonly owner?: Owner }
  | { readonly kind: 'raise-version'; readonly stateVersion: number }
  /** From state version 4 on. */
  | LeaseCommand
  /** From state version 5 on. */
  | MemberCommand
  | LimitsCommand
  /** From state version 7 on. */
  | Login
  | ImportStep
  /** From state version 9 on. */
  | { readonly kind: 'shard'; readonly command: ShardCommand }
  /** From state version 15 on. */
  | CountPrefix
  /** From state version 18 on. */
  | { readonly kind: 'first-revision'; readonly revision: number }
  | {
      readonly kind: 'forget-requests';
      readonly through: number;
      readonly lostThroughMs?: number | undefined;
    };

/** What a `store-write` runs once. Users can change from state version 7 on, and quotas from 15 on. */
export type SessionOperation =
  | StoreOperation
  | { readonly kind: 'change-auth'; readonly change: AuthChange }
  | { readonly kind: 'change-quota'; readonly change: QuotaChange };

/** Proposed by the replicas themselves, and safe to repeat. */
export type LeaseCommand =
  | { readonly kind: 'renew-leases'; readonly ids: readonly LeaseId[] }
  | { readonly kind: 'expire-lease'; readonly id: LeaseId; readonly renewal: number };

/** Result of a write; recorded in its session. */
export type WriteResult =
  /** The revision of the change, from state version 4 on. It is not recorded, so a copy of the write gets none. */
  | { readonly kind: 'put'; readonly revision?: number }
  | { readonly kind: 'append' }
  | { readonly kind: 'put-hash'; readonly previousValue: string }
  | { readonly kind: 'refused'; readonly refusal: RecordedRefusal; readonly detail: string }
  /** Of a `store-write`. */
  | { readonly kind: 'stored'; readonly outcome: Outcome | StoreRefusal };

/**
 * `value-limit`: an Append would exceed the limit. `not-text`: the value, written through another API, is not UTF-8.
 * `request-id-reused`: the request id belongs to another write. `no-space`: a quota or an alarm forbids more data.
 * `not-here`: the group does not serve the key. `response-lost`: stands for the long result of an earlier copy.
 */
export const recordedRefusals = [
  'value-limit',
  'not-text',
  'request-id-reused',
  'no-space',
  'not-here',
  'response-lost',
] as const;
export type RecordedRefusal = (typeof recordedRefusals)[number];

/** Reasons to reject a write because of its session, its request id, its issuer or its slot. These results are not recorded. */
export type SessionRefusal =
  | 'never-issued'
  | 'expired'
  | 'already-acknowledged'
  | 'sequence-reused'
  | 'replies-full'
  | 'request-expired'
  | 'requests-full'
  | 'rights-changed'
  | 'postponed';

export type Result =
  | WriteResult
  /** `storedLength` is the length of a value that each use reads from the state file. */
  | { readonly kind: 'get'; readonly value: string; readonly found: boolean; readonly storedLength?: number }
  | { readonly kind: 'session-opened'; readonly clientId: ClientId }
  | { readonly kind: 'session-closed' }
  | { readonly kind: 'version-raised'; readonly stateVersion: number }
  /** The leases that existed. */
  | { readonly kind: 'leases-renewed'; readonly ids: readonly LeaseId[] }
  | { readonly kind: 'lease-expired'; readonly expired: boolean }
  | MemberResult
  /** Of a `LimitsCommand`, which has no effect before state version 6. */
  | { readonly kind: 'limits-set' }
  /** Of a `Login`, a `CountPrefix`, a first revision or an `ImportStep`, with the reason if it was rejected. */
  | { readonly kind: 'administered'; readonly problem?: string }
  | { readonly kind: 'sharded'; readonly result: ShardResult }
  | { readonly kind: 'refused'; readonly refusal: SessionRefusal; readonly detail: string };

export type SessionRequest =
  | { readonly kind: 'open-session'; readonly owner?: Owner }
  | { readonly kind: 'close-session'; readonly clientId: ClientId; readonly owner?: Owner };

/** Request of a client to a replica. */
export type Request =
  /** With a session, a write is applied at most once, however often it is sent. Without, at most once per attempt. */
  | { readonly kind: 'operation'; readonly operation: Operation; readonly session: Session | undefined }
  | SessionRequest;

/** The length of the value in a result. */
export function valueLengthOf(result: Result): number {
  if (result.kind === 'get') return result.storedLength ?? result.value.length;
  return result.kind === 'put-hash' ? result.previousValue.length : 0;
}

/** The result of a command that must be proposed again; see slot-cost.ts. */
export const postponed: Result = {
  kind: 'refused',
  refusal: 'postponed',
  detail: 'earlier commands of the slot have changed too much data',
};

/** The result of an operation on the store that the state version lacks. */
export const notAvailable: WriteResult = { kind: 'stored', outcome: 'not-available' };
