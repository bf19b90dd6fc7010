/** `synod/client`: the client of a cluster. Loads no code of a server. */

export { Clerk, type ClerkOptions } from './clerk.js';
export type { ClientCredentials, ClientTls } from '../rpc/client-channel.js';
export { ClerkError, type ClerkErrorCode, type ClerkErrorKind, type EndpointFailure } from './errors.js';
export type { CallLimits } from './retry-loop.js';
export type { Lease } from './lease.js';
export type { Lock, LockOptions } from './lock.js';
export type { Mirror } from './mirror.js';
export type { Namespace, PutOptions } from './namespace.js';
export type { NewValue } from './update.js';
export type { ListOptions, ReadOptions, WatchOptions } from './store-client.js';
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
} from './store.js';
export type { CallReason } from '../rpc/call-error.js';
