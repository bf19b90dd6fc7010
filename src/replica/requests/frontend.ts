import { LogError } from '../../replicated-log/errors.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import { abortable } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import type { Random } from '../../runtime/random.js';
import { defaultSliceLimits } from '../../runtime/time-slices.js';
import { encodeCommand } from '../../state/parts/command.js';
import { encodeWriteCommand } from '../../state/codec/encoded-write.js';
import { encodeIssuer } from '../../state/codec/issuer.js';
import { valueLimitBytes, type SessionParameters } from '../../state/limits.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import { postponed, type GetOperation, type Result } from '../../state/operation.js';
import { openSessionCommand } from '../../state/parts/sessions.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { startIn } from '../../state/sessions/request-name.js';
import { operationProblem, requestIdProblem, sessionProblem, leaseProblem } from '../../state/validate.js';
import {
  diskHangs,
  invalidArgument,
  leavingCluster,
  logCallError,
  notRemembered,
  throwIfRefused,
  outsideCluster,
  wrongCluster,
} from './call-errors.js';
import { LeaderWait, leaderWaitLimitMs } from './leader-wait.js';
import { LeaseRenewals } from '../leases/renewals.js';
import type { FirstRevision } from './first-revision.js';
import type { Origin } from '../queue/origin.js';
import { costOfWrite, keyCost, type CostedState } from '../queue/cost.js';
import type { Lane, Place } from '../queue/lane.js';
import { noCharges, waitForRate, type Charge } from '../queue/write-rates.js';
import { RequestQueue, type RequestQueueOptions } from '../queue/request-queue.js';
import type { RequestAges } from './request-ages.js';
import { ServerSession } from './server-session.js';
import type { Frontend, Proposal } from './proposal.js';

/** How reads are made linearizable: by a quorum read barrier, or by a log entry. */
export type ReadPath = 'barrier' | 'log';

export type ProposableLog = Pick<ReplicatedLog<Result>, 'propose' | 'readBarrier'>;

type Write = Extract<Proposal, { readonly kind: 'write' }>;

export interface KeyValueFrontendOptions extends RequestQueueOptions {
  readonly log: ProposableLog;
  readonly parameters: SessionParameters;
  /** See `ServerSessionOptions`. */
  readonly sharesSequences?: boolean;
  /** How the next Get becomes linearizable: by a read barrier or by a log entry. */
  readonly reads: () => ReadPath;
  /** Reads a text from the local state. */
  readonly read: (operation: GetOperation) => Result;
  /** See `Backend.prefetch`. */
  readonly prefetch?: (operation: GetOperation) => Promise<void> | undefined;
  readonly view: () => ReadView;
  /** For the cost of a write. */
  readonly state?: CostedState;
  /** Whether the replica is being removed from the cluster. Default: never. */
  readonly isLeaving?: () => boolean;
  /** Whether the replica leaves requests to the others, because its disk hangs. Default: never. */
  readonly isWithdrawn?: () => boolean;
  /** Why the group of this replica is no part of its cluster. Default: it always is. */
  readonly absence?: () => string | undefined;
  /** Requests wait for it while it is pending. */
  readonly firstRevision?: Pick<FirstRevision, 'isPending' | 'propose'>;
  /** Default: calls cannot state their start. */
  readonly requestAges?: Pick<RequestAges, 'admit'>;
  /** This replica's cluster; undefined while it belongs to none. */
  readonly clusterId: () => string | undefined;
  readonly random: Random;
  /** Aborts when the server closes, and stops attempts to open a session. */
  readonly closing: CancelSignal;
}

/** What a request needs of the queue. */
interface Demand {
  readonly lane: Lane;
  readonly cost: number;
  readonly bytes: number;
  /** The request involves no other replica, so its time is no round trip. */
  readonly isLocal: boolean;
  /** A scan follows in the same turn of the event loop. It keeps the place for that turn, which bounds the scans in one. */
  readonly scans?: boolean;
  readonly charges?: readonly Charge[];
}

/** Whether a request was rejected before it was proposed, because there is no leader. */
const lacksLeader = (error: unknown): boolean =>
  error instanceof LogError && error.failure.kind === 'not-leader';

/** A second renewal does no harm, so one that was lost with its leader can be retried too. */
const isRenewalLost = (error: unknown): boolean =>
  lacksLeader(error) || (error instanceof LogError && error.failure.kind === 'outcome-unknown');

/** A client that can retry a write is better served by an early error, after which it uses another replica. */
const outcomeWaitMsOf = ({ waitsForOutcome }: Origin): number =>
  waitsForOutcome === true ? leaderWaitLimitMs : 0;

function checkedBytesOf(result: Result): number {
  if (result.kind === 'get') return result.storedLength ?? 0;
  return result.kind === 'refused' && result.refusal === 'not-text' ? valueLimitBytes : 0;
}

const unlessPostponed = (result: Result): Result | undefined =>
  result === postponed ? undefined : throwIfRefused(result);

/** A copy of a postponed write can still run from a later slot, so the rejection of its next proposal leaves its outcome open. */
function throwOutcomeUnknown(error: unknown): never {
  throw error instanceof LogError ? new LogError({ kind: 'outcome-unknown', stage: 'proposed' }) : error;
}

/** Admits the requests of clients in turn, gives each write a session, and proposes it. A read waits for a read barrier. */
export class KeyValueFrontend implements Frontend {
  readonly queue: RequestQueue;
  readonly #options: KeyValueFrontendOptions;
  readonly #log: ProposableLog;
  readonly #serverSession: ServerSession;
  readonly #leaseRenewals: LeaseRenewals;
  readonly #leaderWait: LeaderWait;
  /** Separate, so that waiting writes leave room for renewals. */
  readonly #renewalsLeaderWait: LeaderWait;
  #readBytes = 0;
  #readPause: Promise<void> | undefined;

  constructor(options: KeyValueFrontendOptions) {
    this.#options = options;
    this.#log = options.log;
    this.#serverSession = new ServerSession(options);
    this.#leaseRenewals = new LeaseRenewals(options.clock, async (command, fence) => {
      const issuer = fence === 0 ? [] : [encodeIssuer({ fence, user: '' })];
      const issued = Buffer.concat([...issuer, encodeCommand(command)]);
      return throwIfRefused(await options.log.propose({ command: issued, signal: options.closing }));
    });
    const { hasLeader = () => true, memoryPlan = ampleMemory, clock, closing } = options;
    const leaderlessBytes = memoryPlan.bytesFor('leaderlessRequests');
    this.queue = new RequestQueue(options);
    this.#leaderWait = new LeaderWait(hasLeader, clock, closing, leaderlessBytes);
    this.#renewalsLeaderWait = new LeaderWait(hasLeader, clock, closing, leaderlessBytes / 4);
  }

  propose(proposal: Proposal, origin: Origin): Promise<Result> {
    const isRetryable = proposal.kind === 'renew-lease' ? isRenewalLost : lacksLeader;
    // The copy of a batch runs only the writes that have their own session (R9).
    const hasSession = proposal.kind === 'write' && proposal.session !== undefined;
    let wasPostponed = false;
    const run = (): Promise<Result> => {
      const result = this.#propose(proposal, origin.signal, outcomeWaitMsOf(origin));
      return wasPostponed && hasSession ? result.catch(throwOutcomeUnknown) : result;
    };
    const respond = (result: Result): Result | undefined => {
      wasPostponed = result === postponed;
      return unlessPostponed(result);
    };
    const result = this.#inTurn(origin, this.#demandOf(proposal), run, respond, isRetryable);
    return proposal.kind === 'renew-lease' ? this.#leaseRenewals.whilePending(proposal.id, result) : result;
  }

  /** Whether a client waits for a renewal of the lease. */
  isRenewalPending(id: LeaseId): boolean {
    return this.#leaseRenewals.isPending(id);
  }

  read(isSerializable: boolean, origin: Origin, scanCost = 0): Promise<ReadView> {
    // Without a leader, the places can be taken by reads that wait for an election.
    if (isSerializable && this.#options.hasLeader?.() === false) return this.#readAtOnce(origin);
    const barrier = () => (isSerializable ? Promise.resolve() : this.#log.readBarrier(origin.signal));
    const cost = Math.max(keyCost, scanCost);
    const demand = { lane: this.queue.reads, cost, bytes: 0, isLocal: isSerializable, scans: scanCost > 0 };
    return this.#inTurn(origin, demand, barrier, this.#options.view);
  }

  #demandOf(proposal: Proposal): Demand {
    const lane = proposal.kind === 'renew-lease' ? this.queue.renewals : this.queue.writes;
    if (proposal.kind !== 'write') return { lane, cost: keyCost, bytes: 0, isLocal: false };
    const bytes = proposal.write.fields.length;
    const cost = costOfWrite(bytes, proposal.operation, this.#options.state);
    const charges = this.queue.rates.chargesOf(proposal.write, proposal.operation);
    return { lane, cost, bytes, isLocal: false, charges };
  }

  #readAtOnce({ clusterId }: Origin): Promise<ReadView> {
    return Promise.resolve().then(() => {
      this.#checkServes(clusterId);
      return this.#options.view();
    });
  }

  #checkServes(clusterId: string | undefined): void {
    if (this.#options.isLeaving?.() === true) throw leavingCluster();
    const own = this.#options.clusterId();
    if (clusterId === undefined || own === undefined || clusterId === own) return;
    // A clerk would stay with the cluster that the refusal names, although its other endpoints serve.
    const absence = clusterId === '' ? this.#options.absence?.() : undefined;
    throw absence === undefined ? wrongCluster(own, clusterId) : outsideCluster(absence);
  }

  get(operation: GetOperation, origin: Origin): Promise<Result> {
    const bytes = operation.key.length;
    return this.#inTurn(
      origin,
      { lane: this.queue.reads, cost: keyCost + bytes, bytes, isLocal: false },
      () => this.#get(operation, origin.signal),
      unlessPostponed,
    );
  }

  /** @param respond returns undefined to run the request again, in the same turn of the queue */
  async #inTurn<Done, Response>(
    origin: Origin,
    { lane, cost, bytes, isLocal, scans = false, charges = noCharges }: Demand,
    run: () => Promise<Done>,
    respond: (done: Done) => Response | undefined,
    isRetryable = lacksLeader,
  ): Promise<Response> {
    let endMs: number | undefined;
    for (;;) {
      this.#checkServes(origin.clusterId);
      if (this.#options.isWithdrawn?.() === true) throw diskHangs();
      const charged: Place[] = [];
      let place: Place | undefined;
      let response: Response | undefined;
      let failure: unknown;
      try {
        for (const rate of charges)
          charged.push(rate.lane.tryStart(origin, rate.cost) ?? (await waitForRate(rate, origin, bytes)));
        place = lane.tryStart(origin, cost) ?? (await lane.wait(origin, cost, bytes));
        if (this.#options.firstRevision?.isPending === true)
          await this.#options.firstRevision.propose(origin.signal);
        while (response === undefined) response = respond(await run());
        return response;
      } catch (error) {
        failure = error;
      } finally {
        if (place !== undefined) this.#leave(place, response !== undefined && !isLocal, scans);
        for (const held of charged) held.lane.end(held, response !== undefined);
      }
      // The leader was lost during the wait for a place, but this request needs none.
      if (isLocal && lacksLeader(failure)) response = respond(await run());
      if (response !== undefined) return response;
      endMs ??= this.#options.clock.now() + leaderWaitLimitMs;
      const mayWait =
        origin.waitsForLeader === true && isRetryable(failure) && !this.#options.closing.aborted;
      const leaderWait = lane === this.queue.renewals ? this.#renewalsLeaderWait : this.#leaderWait;
      if (!mayWait || !(await leaderWait.wait(bytes, endMs, origin))) throw logCallError(failure);
    }
  }

  #leave(place: Place, isSample: boolean, scans: boolean): void {
    if (scans) this.#options.clock.timer(0, () => place.lane.end(place, isSample));
    else place.lane.end(place, isSample);
  }

  #propose(proposal: Proposal, signal: CancelSignal, outcomeWaitMs: number): Promise<Result> {
    switch (proposal.kind) {
      case 'write':
        return this.#write(proposal, signal, outcomeWaitMs);
      case 'open-session':
        return this.#log.propose({
          command: encodeCommand(openSessionCommand(this.#options.random, proposal.owner)),
          signal,
        });
      case 'close-session':
      case 'log-in':
        return this.#log.propose({ command: encodeCommand(proposal), signal, outcomeWaitMs });
      case 'set-alarm':
      case 'import':
        return this.#log.propose({
          command: encodeCommand(proposal),
          signal,
          outcomeWaitMs,
          caller: proposal.caller,
        });
      case 'renew-lease':
        return this.#renewLease(proposal.id, proposal.fence, signal);
    }
  }

  #write(proposal: Write, signal: CancelSignal, outcomeWaitMs: number): Promise<Result> {
    const { write: anonymous, session, requestId, caller } = proposal;
    const write = requestId === undefined ? anonymous : this.#named(anonymous, requestId);
    const admitted = requestId === undefined ? undefined : this.#admit(startIn(requestId));
    if (admitted !== undefined)
      return abortable(admitted, signal, () => new LogError({ kind: 'cancelled' })).then(() =>
        this.#write(proposal, signal, outcomeWaitMs),
      );
    if (session === undefined) return this.#serverSession.write(write, signal, outcomeWaitMs, caller);
    const outside = sessionProblem(session, this.#options.parameters.sequenceWindow);
    if (outside !== undefined) throw invalidArgument('SEQUENCE_OUTSIDE_WINDOW', outside);
    return this.#log.propose({ command: encodeWriteCommand(write, session), signal, outcomeWaitMs, caller });
  }

  /** @throws CallError if copies of the write would run */
  #named(write: Write['write'], requestId: string): Write['write'] {
    const problem = requestIdProblem(requestId);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    // The backup of primary-backup receives results, from which it could not record the id.
    if (!this.#options.view().isAvailable) throw notRemembered();
    return { ...write, requestId };
  }

  #admit(startMs: number | undefined): Promise<unknown> | undefined {
    if (startMs === undefined) return undefined;
    if (this.#options.requestAges === undefined) throw notRemembered();
    return this.#options.requestAges.admit(startMs);
  }

  async #renewLease(id: LeaseId, fence: number, signal: CancelSignal): Promise<Result> {
    const problem = leaseProblem(id);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    const isRenewed = await abortable(
      this.#leaseRenewals.renew(id, fence),
      signal,
      () => new LogError({ kind: 'outcome-unknown', stage: 'proposed' }),
    );
    return { kind: 'leases-renewed', ids: isRenewed ? [id] : [] };
  }

  async #get(operation: GetOperation, signal: CancelSignal): Promise<Result> {
    const problem = operationProblem(operation);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    if (this.#options.reads() === 'log')
      return this.#log.propose({ command: encodeCommand(operation), signal });
    const prefetched = this.#options.prefetch?.(operation);
    if (prefetched !== undefined) await prefetched;
    await this.#log.readBarrier(signal);
    // One barrier can release a thousand gets, and each reads its whole value to check that it is text.
    while (this.#readPause !== undefined) await this.#readPause;
    const result = this.#options.read(operation);
    this.#readBytes += checkedBytesOf(result);
    if (this.#readBytes >= defaultSliceLimits.bytes) this.#readPause = this.#pauseReads();
    return result;
  }

  async #pauseReads(): Promise<void> {
    await this.#options.clock.sleep(0);
    this.#readBytes = 0;
    this.#readPause = undefined;
  }
}
