import { invalidArgument, logCallError } from '../replica/call-errors.js';
import type { Frontend, Origin, ServiceBackend } from '../replica/service-backend.js';
import { LogError } from '../replicated-log/errors.js';
import { CallError } from '../rpc/call-error.js';
import { importKey, requestedCluster, requestIdKey } from '../rpc/metadata.js';
import { toBinaryString } from '../runtime/bytes.js';
import { Cancellation, type CancelSignal } from '../runtime/cancellation.js';
import { leasesOf, type Login } from '../state/administration.js';
import { keyOf, type EncodedStoreOperation, type EncodedWrite } from '../state/codec/encoded-write.js';
import { encodeIssuer } from '../state/codec/issuer.js';
import { encodeStoreOperation } from '../state/codec/store-wire.js';
import type { ImportStep } from '../state/import-steps.js';
import type { RequestLimits } from '../state/limits.js';
import { everyKey, type KeyRange } from '../state/mvcc/key-range.js';
import type { Outcome } from '../state/mvcc/transaction.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { GetOperation, Result, Session, SessionOperation, SessionRequest } from '../state/operation.js';
import type { SetAlarm } from '../state/quota.js';
import { StoreRefused, type ReadView } from '../state/read-view.js';
import { rootGroup } from '../state/shards/map.js';
import type { Sharding } from '../state/shards/messages.js';
import { acceptsKey, servesKey } from '../state/shards/ownership.js';
import { storeOperationProblem } from '../state/writes/checks.js';
import type { AccessControl } from './access/access-control.js';
import type { User } from './access/policy.js';
import type { KeysOfLease, Rights } from './access/rights.js';
import type { MethodContext } from './method.js';
import { checkReadable, checkWritable, NotHere, notHereFor } from './shards/placement.js';
import type { SharedLeases } from './shards/shared-leases.js';

export type CalledReplica = Pick<ServiceBackend, 'frontend' | 'view' | 'requestLimits' | 'group'>;

/** Throws unless a request is permitted. */
type Check = (rights: Rights) => void;

/** Throws unless a write can run in this group, and returns its first key. */
type Place = (sharding: Sharding) => string | undefined;

const binaryKey = ({ key }: GetOperation): string => toBinaryString(Buffer.from(key));

export const closedForImport = (): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'NOT_AVAILABLE',
    message: 'the cluster is closed to clients until `synod migrate` completes',
  });

/**
 * Makes the requests of one call or stream to the replica: checks the rights of the client, encodes the command, and proposes it.
 * All methods throw or reject with `CallError`.
 */
export class Caller {
  #knownRights: Rights | undefined;
  #isOfFile: boolean | undefined;

  private constructor(
    private readonly replica: CalledReplica,
    private readonly frontend: Frontend,
    private readonly access: AccessControl | undefined,
    private readonly context: MethodContext | undefined,
    private readonly origin: Origin,
    /** Names the call's only write, so that a retry does not run it again. */
    readonly requestId: string | undefined,
    private readonly leases?: SharedLeases,
  ) {}

  /**
   * @param writes `one` for a call that makes at most one write, to which its request id applies; `many` for a stream; `uncancelled`
   * for a call whose writes must complete even if the client gives up
   * @param patience see `Origin`; it does not apply to a clerk, which names its cluster and fails over by itself
   */
  static of(
    replica: CalledReplica,
    access: AccessControl | undefined,
    context: MethodContext,
    writes: 'one' | 'many' | 'uncancelled',
    patience: Pick<Origin, 'waitsForLeader' | 'waitsForOutcome'> = {},
    leases?: SharedLeases,
  ): Caller {
    const { metadata, connection, intercept } = context;
    const signal = writes === 'uncancelled' ? new Cancellation() : context.signal;
    const clusterId = requestedCluster(metadata);
    return new Caller(
      replica,
      intercept?.(replica.frontend) ?? replica.frontend,
      context.isPassedOn && !context.isAnonymous ? undefined : access,
      context,
      {
        signal,
        clusterId,
        client: connection,
        waitsForLeader: patience.waitsForLeader === true && clusterId === undefined,
        waitsForOutcome: patience.waitsForOutcome === true && clusterId === undefined,
      },
      writes === 'one' ? metadata.get(requestIdKey) : undefined,
      leases,
    );
  }

  /** Makes the requests of the replica itself, which need no rights. */
  static internal(replica: CalledReplica): Caller {
    return new Caller(
      replica,
      replica.frontend,
      undefined,
      undefined,
      { signal: new Cancellation() },
      undefined,
    );
  }

  get signal(): CancelSignal {
    return this.origin.signal;
  }

  get limits(): RequestLimits {
    return this.replica.requestLimits;
  }

  /** Undefined while every client may do everything. */
  get user(): User | undefined {
    return this.rights?.user();
  }

  get(operation: GetOperation): Promise<Result> {
    return this.#read(
      (rights) => rights.checkGet(operation.key),
      () => {
        const sharding = this.#sharding;
        // The frontend rejects the empty key, and the requests for another cluster.
        if (
          sharding &&
          operation.key !== '' &&
          this.#isForThisGroup &&
          !servesKey(sharding, binaryKey(operation))
        )
          throw notHereFor(sharding, binaryKey(operation), true);
        if (sharding) this.replica.group?.sampler.add(binaryKey(operation));
        return this.frontend.get(operation, this.origin);
      },
    );
  }

  write(write: EncodedWrite, session: Session | undefined, requestId = this.requestId): Promise<Result> {
    const place: Place = (sharding) => {
      const key = toBinaryString(keyOf(write));
      // Only the log can reject a write with a session, because an earlier copy may have run (S11).
      if (session !== undefined) this.#checkHome();
      else if (!acceptsKey(sharding, key)) throw notHereFor(sharding, key);
      return key;
    };
    return this.#write(write, session, (rights) => rights.checkWrite(write), place, requestId);
  }

  changeSession(request: SessionRequest): Promise<Result> {
    return this.#ifPermitted(
      (rights) => rights.checkAnyWrite(),
      async () => {
        this.#checkHome();
        await this.#confirm((rights) => rights.checkAnyWrite());
        return this.frontend.propose(request, this.origin);
      },
    );
  }

  /**
   * Resolves when the local store contains every write that was acknowledged before, or at once for a serializable read. The view
   * must be used for the given ranges only.
   */
  read(ranges: readonly KeyRange[], isSerializable: boolean): Promise<ReadView> {
    return this.#read(
      (rights) => rights.checkRead(ranges),
      () => {
        if (this.#sharding && this.#isForThisGroup) {
          checkReadable(this.#sharding, ranges);
          this.replica.group?.sampler.add(ranges[0]?.key);
        }
        return this.frontend.read(isSerializable, this.origin);
      },
      (view, checkAgain) => {
        // The view takes its revision at its first use, and more of the log can be applied until then.
        view.checkOwnership = () => {
          checkAgain();
          return checkReadable(this.#sharding, ranges);
        };
      },
    );
  }

  /** Resolves when this replica has applied everything that was acknowledged before. It needs no rights to keys. */
  async barrier(): Promise<void> {
    await this.frontend.read(false, this.origin);
  }

  checkRead(ranges: Iterable<KeyRange>): void {
    this.rights?.checkRead(ranges);
  }

  /** For the events of an open watch. As in etcd, users of the Auth API are checked only when they create it. */
  checkWatching(range: KeyRange): void {
    if (this.#isOfFile === true) this.checkRead([range]);
  }

  /** A client must not take the part of the keys that is imported so far for all of them. */
  checkOpen(): void {
    if (this.#isClosed) throw closedForImport();
  }

  /**
   * Runs an operation on the versioned store.
   * @param reveals the keys whose previous values the response will contain
   * @throws StoreRefused
   */
  async run(operation: SessionOperation, reveals: readonly KeyRange[] = []): Promise<Outcome> {
    const problem = storeOperationProblem(operation);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    const write = encodeStoreOperation(operation);
    const { length } = write.fields;
    if (length > this.limits.bytes) {
      const detail = `the operation has ${length} bytes; the limit is ${this.limits.bytes}`;
      throw logCallError(new LogError({ kind: 'refused', reason: 'command-too-large', detail }));
    }
    const shared = this.leases?.local.hasLanes === true ? this.leases : undefined;
    const ids = shared && operation.kind !== 'change-auth' ? leasesOf(operation) : [];
    const keysOf = ids.length > 0 ? await this.#keysInAllGroups(ids) : undefined;
    const check: Check = (rights) => rights.checkOperation(operation, reveals, keysOf ?? this.#keysOfLease());
    const view = this.replica.view();
    if (operation.kind === 'grant-lease' && !view.hasRoomForLease) throw new StoreRefused('no-space');
    const checkMemory =
      operation.kind === 'transaction' ? view.memoryCheck(operation.transaction) : undefined;
    if (checkMemory !== undefined) await this.#ifPermitted(check, checkMemory);
    const place: Place = (sharding) => checkWritable(sharding, operation, reveals);
    const propose = (): Promise<Result> => this.#write(write, undefined, check, place, this.requestId);
    const result = await (shared && ids.length > 0 && operation.kind === 'transaction'
      ? this.#ifPermitted(check, () => {
          if (this.#sharding) place(this.#sharding);
          return shared.withLeases(operation.transaction, propose, this.signal);
        })
      : propose());
    if (result.kind !== 'stored') throw new Error(`an operation returned ${result.kind}`);
    if (typeof result.outcome === 'string') throw new StoreRefused(result.outcome);
    return result.outcome;
  }

  /** Renews a lease, if it exists. */
  async renewLease(id: LeaseId): Promise<void> {
    const keysOf = this.leases?.local.hasLanes === true ? await this.#keysInAllGroups([id]) : undefined;
    const check: Check = (rights) => rights.checkLease(id, keysOf ?? this.#keysOfLease());
    if (!this.replica.view().fencesRenewals) await this.#confirm(check);
    const propose = (): Promise<Result> => {
      const { fence, sharding } = this.replica.view().administration;
      if ((sharding?.group ?? rootGroup) !== rootGroup) throw new NotHere(rootGroup);
      return this.frontend.propose({ kind: 'renew-lease', id, fence }, this.origin);
    };
    try {
      await this.#ifPermitted(check, propose);
    } catch (error) {
      if (!this.#isFenced(error)) throw error;
      await this.renewLease(id);
    }
  }

  /** For methods in which only some requests need the role `root`. */
  checkAdmin(action: string): void {
    this.rights?.checkMethod(action, 'admin');
  }

  async setAlarm(command: SetAlarm): Promise<void> {
    await this.#confirm((rights) => rights.checkMethod('Alarm to raise or clear an alarm', 'admin'));
    await this.frontend.propose(command, this.origin);
  }

  /** Returns why the command was rejected; undefined if it was not. */
  async administer(command: Login | ImportStep): Promise<string | undefined> {
    const result = await this.frontend.propose(command, this.origin);
    if (result.kind !== 'administered') throw new Error(`${command.kind} returned ${result.kind}`);
    return result.problem;
  }

  /** Undefined while every client may do everything. That can change while a stream is open. */
  private get rights(): Rights | undefined {
    const { access, context } = this;
    if (context === undefined || access?.isOn !== true) return undefined;
    // A token that is later removed from the file must not be taken for that of a login.
    this.#isOfFile ??= !this.#dependsOnLog;
    return (this.#knownRights ??= context.rights ?? access.rightsOf(context));
  }

  get #sharding(): Sharding | undefined {
    return this.replica.view().administration.sharding;
  }

  get #isForThisGroup(): boolean {
    const { clusterId } = this.origin;
    return clusterId === undefined || clusterId === this.replica.group?.options.registry.clusterId;
  }

  /** A client that names no cluster can call any group, so its session is in group 1 (S12). */
  #checkHome(): void {
    if (this.origin.clusterId === undefined && (this.#sharding?.group ?? rootGroup) !== rootGroup)
      throw new NotHere(rootGroup);
  }

  /** After a refusal by the state, the next attempt here finds the owner. */
  #routable(error: unknown, isRead: boolean): unknown {
    const isRefusal =
      error instanceof CallError && error.reason === 'NOT_HERE' && !(error instanceof NotHere);
    return isRefusal ? new NotHere(this.#sharding?.group ?? rootGroup, isRead, error.message) : error;
  }

  get #dependsOnLog(): boolean {
    return this.context !== undefined && this.access?.dependsOnLog(this.context) === true;
  }

  get #isClosed(): boolean {
    const { isImporting, importRun } = this.replica.view().administration;
    return isImporting && this.context?.metadata.get(importKey) !== importRun;
  }

  #check(check: Check): void {
    this.checkOpen();
    const { rights } = this;
    if (rights !== undefined) check(rights);
  }

  /** Calls `run` in the turn of a successful check. A refusal is final only when this replica has caught up with the log. */
  #ifPermitted<Value>(check: Check, run: () => Promise<Value>): Promise<Value> {
    try {
      this.#check(check);
    } catch (error) {
      if (!this.#dependsOnLog && !this.#isClosed) throw error;
      return this.barrier().then(() => {
        this.#check(check);
        return run();
      });
    }
    return run();
  }

  /** Checks a command that has no fence against a current state. */
  async #confirm(check: Check): Promise<void> {
    if (this.#dependsOnLog) await this.barrier();
    const { rights } = this;
    if (rights !== undefined) check(rights);
  }

  /** Whether a command was rejected because permissions had changed, and is to be checked again. */
  #isFenced(error: unknown): boolean {
    return error instanceof CallError && error.reason === 'RIGHTS_CHANGED' && !this.origin.signal.aborted;
  }

  /** A permission can be withdrawn by a command that the read has waited for. */
  #read<Value>(
    check: Check,
    run: () => Promise<Value>,
    prepare?: (value: Value, checkAgain: () => void) => void,
  ): Promise<Value> {
    const { fence } = this.replica.view().administration;
    const checkAgain = (): void => {
      if (this.replica.view().administration.fence !== fence) this.#check(check);
    };
    return this.#ifPermitted(check, run).then(
      (value) => {
        checkAgain();
        prepare?.(value, checkAgain);
        return value;
      },
      (error: unknown) => {
        // The read may continue in another group, which relies on this check.
        checkAgain();
        throw this.#routable(error, true);
      },
    );
  }

  /** If permissions change before the write is applied, it is rejected there, and checked again here (R23). */
  #write(
    plain: EncodedWrite | EncodedStoreOperation,
    session: Session | undefined,
    check: Check,
    place: Place,
    requestId: string | undefined,
  ): Promise<Result> {
    const propose = (): Promise<Result> => {
      const { fence, isImporting, sharding } = this.replica.view().administration;
      if (isImporting) throw closedForImport();
      const key = sharding && this.#isForThisGroup ? place(sharding) : undefined;
      if (key !== undefined) this.replica.group?.sampler.add(key);
      const user = this.user?.stored?.name ?? '';
      const write = fence === 0 && user === '' ? plain : { ...plain, issuer: encodeIssuer({ fence, user }) };
      return this.frontend.propose({ kind: 'write', write, session, requestId }, this.origin);
    };
    return this.#ifPermitted(check, propose).catch((error: unknown) => {
      if (!this.#isFenced(error)) throw this.#routable(error, false);
      return this.#write(plain, session, check, place, requestId);
    });
  }

  /** Returns undefined if the client may write any key. */
  async #keysInAllGroups(ids: readonly LeaseId[]): Promise<KeysOfLease | undefined> {
    const { leases, user } = this;
    if (leases === undefined || user === undefined || user.write.covers(everyKey)) return undefined;
    await this.barrier();
    const keys = new Map<LeaseId, string[]>();
    for (const id of new Set(ids)) keys.set(id, await leases.keysOf(id, this.signal));
    return (id) => keys.get(id) ?? [];
  }

  #keysOfLease(): KeysOfLease {
    const view = this.replica.view();
    return (id) => (view.isAvailable ? view.leases.keys(id) : []);
  }
}
