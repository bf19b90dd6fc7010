/** `synod/client`: the client of a cluster. Loads no code of a server. */

export { Clerk, type ClerkOptions } from './clerk.js';
export type { ClientCredentials, ClientTls } from '../rpc/client-channel.js';
export { ClerkError, type ClerkErrorCode, type ClerkErrorKind, type EndpointFailure } from './errors.js';
export type { CallLimits } from './calls/retry-loop.js';
export type { Lease } from './recipes/lease.js';
export type { Lock, LockOptions } from './recipes/lock.js';
export type { Mirror } from './watches/mirror.js';
export type { Namespace, PutOptions } from './namespace.js';
export type { NewValue } from './recipes/update.js';
export type { ListOptions, ReadOptions, WatchOptions } from './store/client.js';
export type {
  Bytes,
  Change,
  Comparison,
  Condition,
  Entry,
  Keys,
  LeaseStatus,
  Step,
  Transaction,
  TransactionResult,
} from './store/requests.js';
export type { CallReason } from '../rpc/call-error.js';
