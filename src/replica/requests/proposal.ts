import type { Caller } from '../../replicated-log/authors-wire.js';
import type { Login } from '../../state/administration.js';
import type { EncodedStoreOperation, EncodedWrite } from '../../state/codec/encoded-write.js';
import type { ImportStep } from '../../state/import/steps.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type {
  GetOperation,
  Result,
  Session,
  SessionOperation,
  SessionRequest,
} from '../../state/operation.js';
import type { SetAlarm } from '../../state/quotas/quota.js';
import type { ReadView } from '../../state/reads/read-view.js';
import type { Origin } from '../queue/origin.js';

/** What a client asks the log to agree on. */
export type Proposal =
  /** With a session or a request id, a write is applied at most once. Without either, it is applied at most once for each attempt. */
  | {
      readonly kind: 'write';
      readonly write: EncodedWrite | EncodedStoreOperation;
      readonly session: Session | undefined;
      readonly requestId: string | undefined;
      /** What `write` encodes, for the estimate of its cost. Absent for a text. */
      readonly operation?: SessionOperation | undefined;
      readonly caller?: Caller | undefined;
    }
  /** `fence` is that of the state against which the client was checked (R23). */
  | { readonly kind: 'renew-lease'; readonly id: LeaseId; readonly fence: number }
  | ((SetAlarm | ImportStep) & { readonly caller?: Caller | undefined })
  | Login
  | SessionRequest;

/** Executes the requests of clients. All methods reject with `CallError`. */
export interface Frontend {
  /** Resolves with the result of the command once this replica has applied it. */
  propose(proposal: Proposal, origin: Origin): Promise<Result>;
  /**
   * Resolves when the local store contains every write that was acknowledged before, or at once for a serializable read.
   * @param scanCost the cost of what the caller will read in the same turn, if that is more than single keys
   */
  read(isSerializable: boolean, origin: Origin, scanCost?: number): Promise<ReadView>;
  /** Reads a text of `KVService`, which every engine and state version has, also through the log. */
  get(operation: GetOperation, origin: Origin): Promise<Result>;
}
