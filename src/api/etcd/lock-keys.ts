import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type Compare,
  type RequestOp,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { Frontend } from '../../replica/requests/proposal.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import type { Outcome } from '../../state/mvcc/transaction.js';
import type { Version } from '../../state/mvcc/version.js';
import type { ClientId, Result, Session } from '../../state/operation.js';
import { quotaOf } from '../../state/quotas/table.js';
import { ownerNamed } from '../call/owner.js';
import { frontendFor, internalCall, rightsOf, type Call } from '../call/call.js';
import { changeTask, noRanges, stateTask, unchanged, type Detour, type TaskRunner } from '../call/task.js';
import { LockSession, lockSessionUser, type Doubt } from './lock-session.js';
import type { Visit } from './shared-scans.js';
import { transactionOf } from './transaction-wire.js';
import type { WatchFeed } from './watch-feed.js';

/** The key of a claim. The first one created of a name has the lock. */
export interface ClaimKey {
  readonly key: string;
  readonly createRevision: number;
}

export interface ClaimChange {
  readonly key: string;
  /** The change requires the key that was created then; 0 requires that none exists. */
  readonly createRevision?: number;
  /** The change requires that the key was last written then. */
  readonly modRevision?: number;
  /** The change requires that this other claim still exists. */
  readonly behind?: ClaimKey | undefined;
  /** Without it, the key is deleted. Without a value, the key keeps the one that it has. */
  readonly put?: { readonly value: string | undefined; readonly lease: bigint };
}

/** Makes a change in a session, so that its outcome can be learned later; see lock-session.ts. */
export interface Recording {
  readonly signal: CancelSignal;
  readonly ratedPrefix: string;
  readonly onDoubt: (doubt: Doubt<Changed>) => void;
}

export interface Changed {
  readonly revision: number;
  readonly succeeded: boolean;
}

export interface Found {
  readonly revision: number;
  readonly version: Version | undefined;
}

const rangeEnd = Buffer.alloc(0);

const createdAt = (key: string, revision: number): Compare => ({
  key: fromBinaryString(key),
  rangeEnd,
  result: CompareResult.EQUAL,
  target: CompareTarget.CREATE,
  targetUnion: { $case: 'createRevision', value: BigInt(revision) },
});

const writtenAt = (key: string, revision: number): Compare => ({
  key: fromBinaryString(key),
  rangeEnd,
  result: CompareResult.EQUAL,
  target: CompareTarget.MOD,
  targetUnion: { $case: 'modRevision', value: BigInt(revision) },
});

export function requestOf({ key: text, createRevision, modRevision, behind, put }: ClaimChange): TxnRequest {
  const key = fromBinaryString(text);
  const request: RequestOp['request'] = put
    ? {
        $case: 'requestPut',
        value: {
          key,
          value: fromBinaryString(put.value ?? ''),
          lease: put.lease,
          prevKv: false,
          ignoreValue: put.value === undefined,
          ignoreLease: false,
        },
      }
    : { $case: 'requestDeleteRange', value: { key, rangeEnd, prevKv: false } };
  const compare: Compare[] = [];
  if (createRevision !== undefined) compare.push(createdAt(text, createRevision));
  if (modRevision !== undefined) compare.push(writtenAt(text, modRevision));
  if (behind !== undefined) compare.push(createdAt(behind.key, behind.createRevision));
  return { compare, success: [{ request }], failure: [] };
}

const changedOf = ({ revision, succeeded }: Outcome): Changed => ({
  revision,
  succeeded: succeeded[0] === true,
});

const changedIn = (result: Result): Changed | undefined =>
  result.kind === 'stored' && typeof result.outcome !== 'string' ? changedOf(result.outcome) : undefined;

/** Returns a call whose writes are proposed by `propose`. The stages before that treat them as writes without a session. */
function proposingBy(call: Call, proposerFor: (next: Frontend) => Frontend['propose']): Call {
  const intercept = (frontend: Frontend): Frontend => {
    const next = frontendFor(call, { frontend });
    return {
      propose: proposerFor(next),
      read: (isSerializable, origin, scanCost) => next.read(isSerializable, origin, scanCost),
      get: (operation, origin) => next.get(operation, origin),
    };
  };
  return { ...call, intercept };
}

/** Reads and writes the keys of locks and elections. */
export class LockKeys {
  readonly #session = new LockSession({
    open: () => this.#openSession(),
    writeNothing: (session) => this.#writeNothing(session),
  });

  constructor(
    protected readonly tasks: TaskRunner,
    readonly feed: WatchFeed,
  ) {}

  /** Whether every member that can grant a lock is known to write a key again before it relies on it. */
  allRewriteClaims(): Promise<boolean> {
    // After a move back, etcd grants the locks.
    return Promise.resolve(this.tasks.replica.administration.freeze?.successorClusterId === undefined);
  }

  /** The prefix whose write rate applies to a key; empty if there is none. Every group has the quotas. */
  ratedPrefixOf(key: string): string {
    const quota = quotaOf(this.tasks.replica.view().administration.quotas, key);
    return quota !== undefined && quota.rateBytesPerSecond > 0 ? quota.prefix : '';
  }

  /** @throws CallError, StoreRefused */
  change(change: ClaimChange, call: Call, reveals = noRanges, recording?: Recording): Promise<Changed> {
    const request = requestOf(change);
    const task = changeTask({ kind: 'transaction', transaction: transactionOf(request) }, changedOf, reveals);
    const writer = recording === undefined ? call : this.#recorded(call, recording);
    return this.tasks.run(task, writer, this.detourOf?.(request, recording));
  }

  protected detourOf?(request: TxnRequest, recording: Recording | undefined): Detour<Changed>;

  #recorded(call: Call, { signal, ratedPrefix, onDoubt }: Recording): Call {
    const { frontend } = this.tasks.replica;
    return proposingBy(call, (next) => (proposal, origin) => {
      if (proposal.kind !== 'write') return next.propose(proposal, origin);
      return this.#session.write({
        signal,
        ratedPrefix,
        send: (session) => next.propose({ ...proposal, session }, origin),
        repeat: (session) => frontend.propose({ ...proposal, session }, internalCall()),
        onDoubt: ({ learn, end }) =>
          onDoubt({ learn: () => learn().then((result) => result && changedIn(result)), end }),
      });
    });
  }

  async #openSession(): Promise<ClientId> {
    const proposal = { kind: 'open-session', owner: ownerNamed(lockSessionUser) } as const;
    const result = await this.tasks.replica.frontend.propose(proposal, {
      ...internalCall(),
      waitsForLeader: true,
    });
    if (result.kind !== 'session-opened') throw new Error(`OpenSession returned ${result.kind}`);
    return result.clientId;
  }

  #writeNothing(session: Session): Promise<unknown> {
    const transaction = { compares: [], success: [], failure: [] };
    const call = proposingBy(
      internalCall(),
      (next) => (proposal, origin) =>
        next.propose(proposal.kind === 'write' ? { ...proposal, session } : proposal, origin),
    );
    return this.tasks.run(changeTask({ kind: 'transaction', transaction }, unchanged), call);
  }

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
