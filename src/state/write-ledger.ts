import type { Administration } from './administration.js';
import { decodeCommand } from './codec/command.js';
import { issuerOf, withoutIssuer } from './codec/issuer.js';
import { bytesWriteOf, type BytesWrite } from './codec/write-decoder.js';
import { textHashOf } from './legacy/write-hash.js';
import type { Result, Session, SessionOperation, WriteResult } from './operation.js';
import { RecentRequests } from './recent-requests.js';
import type { Sessions } from './sessions.js';
import { acceptsKey, acceptsOperation, footprintOf, notHere } from './shards/ownership.js';
import { borderLimitBytes } from './shards/spans.js';
import type { StateVersion } from './versions.js';
import { BytesWriteIdentity, identityOf, storeWriteIdentity, type WriteIdentity } from './write-identity.js';

const rightsChanged: Result = { kind: 'refused', refusal: 'rights-changed', detail: 'permissions changed' };

/** A write, or only its key. */
type Subject = SessionOperation | string;

/** Makes each write run once, by its session and by its request id (R8). */
export class WriteLedger {
  constructor(
    private readonly state: { readonly version: StateVersion; readonly administration: Administration },
    readonly sessions: Sessions,
    readonly requests = new RecentRequests(),
  ) {}

  /** The result of an earlier copy of a command. Changes nothing. */
  recordedResult(issued: Uint8Array): Result | undefined {
    const command = withoutIssuer(issued);
    const decoded = decodeCommand(command);
    if (decoded.kind !== 'write' && decoded.kind !== 'store-write') return undefined;
    const identity =
      decoded.kind === 'store-write'
        ? storeWriteIdentity(command)
        : this.identityOf(bytesWriteOf(decoded.operation));
    const decision = this.sessions.decideRepeated(decoded.session, identity);
    return decision?.kind === 'duplicate' ? decision.result : decision;
  }

  /** Rejects a write whose permissions may have been withdrawn since they were checked (R23). A copy that ran before keeps its result. */
  fenced(issued: Uint8Array): Result | undefined {
    if (issuerOf(issued).fence >= this.state.administration.fence) return undefined;
    return this.recordedResult(issued) ?? rightsChanged;
  }

  /** Begins a write. Returns the recorded result of an earlier copy or a refusal, and undefined if the write is to run. */
  repeated(session: Session, identity: WriteIdentity): Result | undefined {
    const decision = this.sessions.beginWrite(session, identity);
    switch (decision.kind) {
      case 'run':
        return undefined;
      case 'refused':
        return decision;
      case 'duplicate':
        return decision.result;
    }
  }

  /** Rejects a write that has begun, unless this group serves its keys. The session records that (S11), but no request id does (S12). */
  misplaced(session: Session, identity: WriteIdentity, subject: Subject): Result | undefined {
    const { sharding } = this.state.administration;
    if (sharding === undefined) return undefined;
    const isHere =
      typeof subject === 'string' ? acceptsKey(sharding, subject) : acceptsOperation(sharding, subject);
    return isHere ? undefined : this.runOnce(session, undefined, identity, () => notHere, subject);
  }

  /** Runs a write that has begun, unless its request id is known, and records the result. */
  runOnce(
    session: Session,
    requestId: string | undefined,
    identity: WriteIdentity,
    run: () => WriteResult,
    subject: Subject,
  ): WriteResult {
    const result = requestId === undefined ? run() : this.#runNamed(requestId, identity, run, subject);
    this.sessions.record(session, result, this.state.version.recordsWriteHashes ? identity.hash : undefined);
    return result;
  }

  #runNamed(id: string, identity: WriteIdentity, run: () => WriteResult, subject: Subject): WriteResult {
    if (this.state.administration.sharding?.map?.hasLanes !== true)
      return this.requests.runOnce(id, identity, run, this.#keyOf(subject));
    const result = this.requests.recorded(id, identity) ?? run();
    // The write is repeated if this group only had not adopted the lease.
    if (result.kind === 'stored' && result.outcome === 'lease-not-found') return result;
    return this.requests.runOnce(id, identity, () => result, this.#keyOf(subject));
  }

  #keyOf(subject: Subject): string | undefined {
    if (!this.state.version.hasShards) return undefined;
    if (typeof subject === 'string') return subject.slice(0, borderLimitBytes);
    const first = subject.kind === 'transaction' ? footprintOf(subject.transaction).ranges[0] : undefined;
    return first && this.#keyOf(first.key);
  }

  identityOf(write: BytesWrite): WriteIdentity {
    return this.state.version.hashesWritesAsBytes
      ? new BytesWriteIdentity(write)
      : identityOf(textHashOf(write));
  }
}
