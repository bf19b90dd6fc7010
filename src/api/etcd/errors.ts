import { isRateExceeded } from '../../replica/queue/rejections.js';
import { CallError, type CallCode, type CallErrorDetails, type CallReason } from '../../rpc/call-error.js';
import { errorMessage } from '../../runtime/errors.js';
import { ReadExpired, TableDamage } from '../../runtime/table.js';
import type { StoreRefusal } from '../../state/mvcc/transaction.js';
import { isPrefixQuotaMessage } from '../../state/parts/quota-check.js';
import { quotaCountLimit } from '../../state/limits.js';
import { StoreRefused } from '../../state/reads/read-view.js';
import { TooManyKeys } from '../../state/reads/request-memory.js';
import { NoSpaceError } from '../../storage/disk.js';
import { StorageFailure } from '../../storage/errors.js';
import { Unidentified, type CredentialsProblem } from '../access/unidentified.js';
import { GroupUnavailable, noLeaderText, notOffered } from '../call/errors.js';

const invalid = (message: string): CallError =>
  new CallError({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST', message });

const tooMany = 'etcdserver: too many requests';
const spaceExceeded = 'etcdserver: mvcc: database space exceeded';

/** Errors of invalid requests. Clients of etcd compare codes and texts. */
export const requestErrors = {
  emptyKey: () => invalid('etcdserver: key is not provided'),
  emptyOperation: () => invalid('etcdserver: key not found'),
  valueProvided: () => invalid('etcdserver: value is provided'),
  leaseProvided: () => invalid('etcdserver: lease is provided'),
  tooManyOperations: () => invalid('etcdserver: too many operations in txn request'),
  duplicateKey: () => invalid('etcdserver: duplicate key given in txn request'),
  invalidSortOption: () => invalid('etcdserver: invalid sort option'),
  invalidCompare: () => invalid('etcdserver: invalid compare'),
  ttlTooLarge: () =>
    new CallError({
      code: 'OUT_OF_RANGE',
      reason: 'BAD_REQUEST',
      message: 'etcdserver: too large lease TTL',
    }),
  streamOrder: () => notOffered('RangeStream does not support custom sort orders'),
  streamFilters: () => notOffered('RangeStream does not support revision filters'),
} as const;

const refused = (code: CallCode, message: string): CallError =>
  new CallError({ code, reason: 'BAD_REQUEST', message });

/** Errors of requests that name members. */
export const memberErrors = {
  notFound: () => refused('NOT_FOUND', 'etcdserver: member not found'),
  notLearner: () => refused('FAILED_PRECONDITION', 'etcdserver: can only promote a learner member'),
  urlsExist: () => refused('FAILED_PRECONDITION', 'etcdserver: Peer URLs already exists'),
  invalidUrls: () => invalid('etcdserver: given member URLs are invalid'),
  notLeader: () => refused('FAILED_PRECONDITION', 'etcdserver: not leader'),
  slowTransfer: () => refused('UNAVAILABLE', 'etcdserver: request timed out, leader transfer took too long'),
  badTransferee: () => refused('FAILED_PRECONDITION', 'etcdserver: bad leader transferee'),
} as const;

/** Errors of clients that log in. */
export const authErrors = {
  /** The official Go client goes on without a token. */
  notEnabled: () => refused('FAILED_PRECONDITION', 'etcdserver: authentication is not enabled'),
  wrongPassword: () => invalid('etcdserver: authentication failed, invalid user ID or password'),
  noPassword: () =>
    refused('UNKNOWN', 'auth: authentication failed, password was given for no password user'),
  longPassword: () => refused('UNKNOWN', 'bcrypt: password length exceeds 72 bytes'),
} as const;

const permissionDenied = 'etcdserver: permission denied';

const ofUsers = (text: string, code: CallCode = 'FAILED_PRECONDITION'): CallErrorDetails => ({
  code,
  reason: 'BAD_REQUEST',
  message: `etcdserver: ${text}`,
});

const refusals: Record<StoreRefusal, CallErrorDetails> = {
  'permission-denied': { code: 'PERMISSION_DENIED', reason: 'ACCESS_DENIED', message: permissionDenied },
  'root-missing': ofUsers('root user does not exist'),
  'root-role-missing': ofUsers('root user does not have root role'),
  'user-empty': ofUsers('user name is empty', 'INVALID_ARGUMENT'),
  'user-exists': ofUsers('user name already exists'),
  'user-not-found': ofUsers('user name not found'),
  'role-empty': ofUsers('role name is empty', 'INVALID_ARGUMENT'),
  'role-exists': ofUsers('role name already exists'),
  'role-not-found': ofUsers('role name not found'),
  'role-not-granted': ofUsers('role is not granted to the user'),
  'permission-missing': ofUsers('permission not given', 'INVALID_ARGUMENT'),
  'permission-not-granted': ofUsers('permission is not granted to the role'),
  'invalid-auth-change': ofUsers('invalid auth management', 'INVALID_ARGUMENT'),
  'auth-full': ofUsers('users and roles would exceed 4 MiB', 'RESOURCE_EXHAUSTED'),
  'quota-nested': {
    code: 'FAILED_PRECONDITION',
    reason: 'BAD_REQUEST',
    message: 'quotas cannot nest: a shorter or longer prefix has one',
  },
  'quota-not-found': { code: 'NOT_FOUND', reason: 'BAD_REQUEST', message: 'the prefix has no quota' },
  'quotas-full': {
    code: 'FAILED_PRECONDITION',
    reason: 'BAD_REQUEST',
    message: `a cluster has at most ${quotaCountLimit} quotas`,
  },
  'key-not-found': {
    code: 'INVALID_ARGUMENT',
    reason: 'KEY_NOT_FOUND',
    message: 'etcdserver: key not found',
  },
  'lease-not-found': {
    code: 'NOT_FOUND',
    reason: 'LEASE_NOT_FOUND',
    message: 'etcdserver: requested lease not found',
  },
  'lease-exists': {
    code: 'FAILED_PRECONDITION',
    reason: 'LEASE_EXISTS',
    message: 'etcdserver: lease already exists',
  },
  'revision-compacted': {
    code: 'OUT_OF_RANGE',
    reason: 'REVISION_COMPACTED',
    message: 'etcdserver: mvcc: required revision has been compacted',
  },
  'revision-in-future': {
    code: 'OUT_OF_RANGE',
    reason: 'REVISION_IN_FUTURE',
    message: 'etcdserver: mvcc: required revision is a future revision',
  },
  'no-space': { code: 'RESOURCE_EXHAUSTED', reason: 'QUOTA_EXCEEDED', message: spaceExceeded },
  'not-available': {
    code: 'UNIMPLEMENTED',
    reason: 'NOT_AVAILABLE',
    message: 'the state version of the cluster does not offer this operation',
  },
};

/** The error of an operation that the store refused. */
export const refusalError = (refusal: StoreRefusal): CallError => new CallError(refusals[refusal]);

/** The outcome of a write that was not seen decided. Clients of etcd do not repeat a write with this text. */
const outcomeUnknownText = 'etcdserver: request timed out';

export const outcomeUnknown = (): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'OUTCOME_UNKNOWN', message: outcomeUnknownText });

/**
 * The text for a request that was certainly not executed. The official Go client repeats a write only with this text or the like.
 */
const notExecuted = 'there is no connection available';

/** The official Go client logs in again after all but the last. */
const credentialsTexts: Record<CredentialsProblem, string> = {
  missing: 'etcdserver: user name is empty',
  'not-logged-in': 'etcdserver: user name is empty',
  'outdated-token': 'etcdserver: revision of auth store is old',
  'invalid-token': 'etcdserver: invalid auth token',
  'unknown-user': permissionDenied,
};

/** Translates an error of the replica into what clients of etcd expect. Code and reason stay, except where these clients need others. */
export function toEtcdError(error: unknown): unknown {
  if (error instanceof StoreRefused) return refusalError(error.refusal);
  if (error instanceof TooManyKeys)
    return new CallError({ code: 'RESOURCE_EXHAUSTED', reason: 'BAD_REQUEST', message: error.message });
  if (error instanceof NoSpaceError)
    return new CallError({ code: 'RESOURCE_EXHAUSTED', reason: 'DISK_FULL', message: spaceExceeded });
  // The request can have been a write whose response was being read.
  if (error instanceof ReadExpired || error instanceof TableDamage || error instanceof StorageFailure)
    return outcomeUnknown();
  if (!(error instanceof CallError)) return error;
  const translated = (details: Partial<CallErrorDetails>) =>
    new CallError({
      ...{ code: error.code, reason: error.reason, message: error.message },
      ...(error.retryAfterMs === undefined ? {} : { retryAfterMs: error.retryAfterMs }),
      ...(error.leader === undefined ? {} : { leader: error.leader }),
      ...details,
    });
  if (error instanceof Unidentified) {
    const isInvalid = error.problem === 'not-logged-in' || error.problem === 'outdated-token';
    return translated({
      message: credentialsTexts[error.problem],
      ...(isInvalid && { code: 'INVALID_ARGUMENT' }),
    });
  }
  switch (error.reason) {
    case 'OUTCOME_UNKNOWN':
      return translated({ code: 'UNAVAILABLE', message: outcomeUnknownText });
    case 'NOT_PROPOSED':
      if (error.message === noLeaderText) return error;
      if (error instanceof GroupUnavailable) return Object.assign(error, { message: notExecuted });
      return translated({ code: 'UNAVAILABLE', message: notExecuted });
    case 'MEMBERS_NOT_READY':
      return translated({
        message: 'etcdserver: can only promote a learner member which is in sync with leader',
      });
    case 'REQUEST_TOO_LARGE':
      return translated({ message: 'etcdserver: request is too large' });
    case 'QUEUE_FULL':
      return isRateExceeded(error) ? error : translated({ message: tooMany });
    case 'REPLIES_FULL':
      return translated({ message: tooMany });
    case 'DISK_FULL':
    case 'QUOTA_EXCEEDED':
      return isPrefixQuotaMessage(error.message) ? error : translated({ message: spaceExceeded });
    case 'ACCESS_DENIED':
      return translated({ message: permissionDenied });
    default:
      return error;
  }
}

/** The codes that etcd has for these texts, as Go prints them. */
const goCodes: ReadonlyMap<string, string> = new Map([
  [credentialsTexts.missing, 'InvalidArgument'],
  [credentialsTexts['outdated-token'], 'InvalidArgument'],
  [credentialsTexts['invalid-token'], 'Unauthenticated'],
]);

/** The `cancel_reason` of a watch that access control refuses. The official Go client compares all of it before it logs in again. */
export function toCancelReason(error: unknown): string {
  const text = errorMessage(toEtcdError(error));
  return `rpc error: code = ${goCodes.get(text) ?? 'PermissionDenied'} desc = ${text}`;
}

const accessReasons: ReadonlySet<CallReason> = new Set(['ACCESS_DENIED', 'INVALID_CREDENTIALS']);

/** The same for locks and elections: etcd passes on the text of an error, but not its code. Refused access and quotas of prefixes keep it here. */
export function toLockError(error: unknown): unknown {
  const translated = toEtcdError(error);
  if (!(translated instanceof CallError) || accessReasons.has(translated.reason)) return translated;
  const { reason, message } = translated;
  if (isPrefixQuotaMessage(message)) return translated;
  return new CallError({ code: 'UNKNOWN', reason, message });
}
