/**
 * A client without credentials. Until Auth is enabled, it keeps streams open. From the moment at which the first replica of a group has
 * applied `AuthEnable`, it calls every method at every replica of that group, most often at those whose state is behind. It must read
 * nothing that was written since, and change nothing.
 *
 * Its calls begin in the process of the replica, so they also reach one that has just started or is cut off.
 */
import { etcdPathOf } from '../../api/once.js';
import type { EncodeStreamed, MethodContext } from '../../api/call/context.js';
import { callUnary, type Endpoint } from '../../api/call/pipeline.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { toCallError } from '../../rpc/call-error.js';
import { metadataOf, requestIdKey, requestStartKey } from '../../rpc/metadata.js';
import { bufferOf } from '../../runtime/bytes.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import type { ClientEnds } from '../clusters/api-transport.js';
import type { SimulatedApi } from '../clusters/api.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { epochMs } from '../monitors/trail-times.js';
import {
  belongsToRootGroup,
  changes,
  localMethods,
  reads,
  rootLease,
  secretValue,
  traceIn,
} from './requests.js';

const lookIntervalMs = 50;
const callLimitMs = 3000;
/** The time between two visits of a replica that is behind, and of one that has applied `AuthEnable`. */
const visitIntervalMs = { behind: 1000, current: 8000 } as const;

/** One process of a replica. */
interface Target {
  readonly host: string;
  readonly process: SimulatedProcess;
  readonly api: SimulatedApi;
  nextVisitMs: number;
}

const hasAuth = (replica: ServiceBackend): boolean => replica.view().administration.auth.isEnabled;

const renewalAt = (replica: ServiceBackend): number | undefined =>
  replica.view().leases.get(String(rootLease))?.renewal;

export class Stranger {
  readonly #random: Random;
  readonly #targets = new Map<SimulatedApi, Target>();
  /** The groups whose log has enabled Auth, by cluster id, each with the last renewal of root's lease at that time. */
  readonly #protected = new Map<string, number | undefined>();
  #isStopped = false;

  constructor(
    private readonly simulation: Simulation,
    private readonly servers: readonly ClientEnds[],
  ) {
    this.#random = simulation.randomFor('stranger');
  }

  /** Whether the log of this group has enabled Auth. */
  isProtected(clusterId: string): boolean {
    return this.#protected.has(clusterId);
  }

  start(): void {
    for (const target of this.#targets.values())
      if (target.process.state === 'ended') this.#targets.delete(target.api);
    for (const { to: host, callee, api } of this.servers) {
      const process = callee();
      if (process !== undefined && !this.#targets.has(api()))
        this.#follow({ host, process, api: api(), nextVisitMs: 0 });
    }
    this.#visitDue();
    const { time } = this.simulation;
    time.schedule(time.nowMs + lookIntervalMs, () => this.start());
  }

  /** Ends the visits. Streams stay open, and the states are still checked. */
  stop(): void {
    this.#isStopped = true;
  }

  #follow(target: Target): void {
    this.#targets.set(target.api, target);
    target.api.replica.stateChanged.add(() => this.#checkState(target));
    target.process.after(0, () => {
      this.#checkState(target);
      for (const method of target.api.table.methods)
        if (method.kind !== 'unary' && reads.has(method.path)) this.#call(target, method, Infinity);
    });
  }

  #checkState({ host, api: { replica } }: Target): void {
    if (!hasAuth(replica)) return;
    const { clusterId } = replica.identity;
    if (!this.isProtected(clusterId)) {
      this.#protected.set(clusterId, renewalAt(replica));
      this.simulation.counters.add('groups that enabled Auth');
      this.#visitDue();
    }
    const isRoot = (replica.identity.rootClusterId ?? clusterId) === clusterId;
    const isRenewed = isRoot && renewalAt(replica) !== this.#protected.get(clusterId);
    const trace = isRenewed ? "a change of root's lease" : traceIn(replica);
    if (trace !== undefined) this.#report(`${host} has ${trace} from a client without credentials`);
  }

  #visitDue(): void {
    const { nowMs } = this.simulation.time;
    for (const target of this.#isStopped ? [] : this.#targets.values()) {
      const { replica } = target.api;
      const { clusterId, rootClusterId = clusterId } = replica.identity;
      if (nowMs < target.nextVisitMs || !this.isProtected(rootClusterId)) continue;
      const intervalMs = visitIntervalMs[hasAuth(replica) ? 'current' : 'behind'];
      target.nextVisitMs = nowMs + this.#random.between(0, 2 * intervalMs);
      target.process.after(0, () => this.#visit(target));
    }
  }

  #visit(target: Target): void {
    const { replica, table } = target.api;
    if (!hasAuth(replica))
      this.simulation.counters.add('visits without credentials at a replica before Auth');
    // A group learns of Auth from group 1, and is open until then.
    const isProtected = this.isProtected(replica.identity.clusterId);
    for (const method of table.methods)
      if (method.permission !== 'none' && (isProtected || belongsToRootGroup(etcdPathOf(method.path))))
        this.#call(target, method, callLimitMs, !localMethods.has(method.path));
  }

  /** @param isForbidden whether any response is a violation, and not only one with a secret */
  #call({ host, process }: Target, method: Endpoint, limitMs: number, isForbidden = false): void {
    const { path } = method;
    const signal = new Cancellation();
    if (limitMs !== Infinity) process.clock.timer(limitMs, () => signal.abort());
    const onResponse = (bytes: Uint8Array): void => {
      if (bufferOf(bytes).includes(secretValue)) this.#report(`${path} at ${host} revealed a secret`);
      else if (isForbidden) this.#report(`${path} at ${host} succeeded without credentials`);
    };
    // The empty message is a valid encoding of every request.
    const request = reads.get(path) ?? changes.get(etcdPathOf(path)) ?? Buffer.alloc(0);
    const startMs = Math.floor(epochMs + this.simulation.time.nowMs);
    const key = { [requestIdKey]: `stranger ${path}`, [requestStartKey]: String(startMs) };
    const context = { metadata: metadataOf(method.needsStart ? key : {}), connection: this, signal };
    exchange(method, request, context, onResponse).catch((error: unknown) => {
      signal.abort();
      const { code, message } = toCallError(error);
      if (code === 'INTERNAL')
        this.simulation.reportViolation('clients receive valid errors', `${path}: ${message}`);
    });
  }

  #report(message: string): void {
    this.simulation.reportViolation('access control', message);
  }
}

/** Sends one request to a method of any kind. Rejects with the error that ends the call. */
async function exchange(
  method: Endpoint,
  request: Buffer,
  context: MethodContext,
  onResponse: (bytes: Uint8Array) => void,
): Promise<void> {
  switch (method.kind) {
    case 'unary': {
      const response = await callUnary(method, request, context);
      onResponse(response instanceof Uint8Array ? response : Buffer.concat([...response.parts]));
      return;
    }
    case 'response-stream':
      for await (const response of method.handle(request, context)) onResponse(response);
      return;
    case 'duplex':
      await new Promise<never>((_, end) => {
        const send = (encode: EncodeStreamed, onSent?: () => void): void => {
          const sent = context.signal.aborted ? undefined : encode();
          if (sent !== undefined) onResponse(sent instanceof Uint8Array ? sent : sent.bytes);
          void Promise.resolve().then(onSent);
        };
        method.open(send, { ...context, end }).onMessage(request);
      });
  }
}
