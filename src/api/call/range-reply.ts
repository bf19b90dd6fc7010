import type { RunningRead } from '../../state/mvcc/disk/backend.js';
import type { Version } from '../../state/mvcc/version.js';
import type { RequestMemory } from '../../state/reads/request-memory.js';

export interface Selected {
  readonly versions: readonly Version[];
  /** Whether the limit cut something off. */
  readonly more: boolean;
  /** Keys in the range, before limit and filters. */
  readonly count: number;
  /** Whether the response leaves out values. */
  readonly keysOnly: boolean;
}

/** Versions that are read when they are sent. */
export interface Tail {
  /** Encoded. */
  readonly bytes: number;
  readonly keyCount: number;
  pages(): Iterable<readonly Version[]>;
}

/** What a reply to a range request contains. */
export interface RangeReply extends Selected {
  /** Encoded. */
  readonly header: Uint8Array;
  /** Follows the versions. */
  readonly tail?: Tail | undefined;
  /** Has counted the versions, and is kept until they are sent. */
  readonly memory?: Pick<RequestMemory, 'sending'> | undefined;
  /** Keeps the versions in the state file until they are sent. */
  readonly read?: RunningRead | undefined;
}
