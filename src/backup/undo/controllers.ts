/**
 * The controllers of Kubernetes delete or duplicate objects when they see only a part of an undo. The keys that an undo writes decide
 * whether that can happen, and not the way in which they were selected. An API server can have any `--etcd-prefix`, so the lease of the
 * controller manager is looked for in each folder above an object. A manager without leader election has none, and cannot be detected.
 */

import type { CallLimits } from '../../client/calls/retry-loop.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import type { Clock } from '../../runtime/clock.js';
import { printable } from '../../runtime/printable.js';
import { hasReason, type KeyLister } from '../key-states.js';
import { isObject, registry } from './kubernetes.js';
import { isWrite, type UndoStep } from './plan.js';

const managerLease = 'leases/kube-system/kube-controller-manager';
/** The manager renews its lease every two seconds by default. */
const renewalLimitMs = 5000;
const prefixLevelsLimit = 4;
const knownKeysLimit = 10_000;

/** The message names the remedy. Nothing was written. */
export class ControllersMayRun extends Error {}

const hasObject = ({ key, target, presentValue = '' }: UndoStep): boolean =>
  key.startsWith('/') && isObject(target?.value ?? presentValue);

const concernsKubernetes = (step: UndoStep): boolean =>
  isWrite(step.action) && (step.key.startsWith(registry) || hasObject(step));

/** Returns where the lease can be, for each prefix that the API server of a key can have. */
function leaseKeysFor(key: string): string[] {
  if (key.startsWith(registry)) return [registry + managerLease];
  // At least a kind and a name follow the prefix.
  const levels = fromBinaryString(key)
    .toString()
    .split('/')
    .slice(0, -2)
    .slice(0, prefixLevelsLimit + 1);
  return levels.map((_, index) => [...levels.slice(0, index + 1), managerLease].join('/'));
}

export class ControllerGuard {
  #concernsKubernetes = false;
  /** The revisions of the leases that were found, by their keys. */
  readonly #leases = new Map<string, number>();
  /** The other keys that were looked up. */
  readonly #misses = new Map<string, 'absent' | 'denied'>();

  constructor(
    private readonly clerk: KeyLister,
    private readonly limits: CallLimits,
    private readonly clock: Clock,
  ) {}

  /** Is complete after the last step. */
  get warnings(): string[] {
    if (!this.#concernsKubernetes) return [];
    return [
      'kube-controller-manager and all operators of these objects must be stopped while the undo writes; ' +
        'otherwise they delete or duplicate objects',
    ];
  }

  /** Passes the steps on. A write must read all of them before its first transaction. @throws ControllersMayRun, ClerkError */
  async *check(steps: AsyncIterable<UndoStep>, purpose: 'preview' | 'write'): AsyncGenerator<UndoStep> {
    for await (const step of steps) {
      if (concernsKubernetes(step)) {
        this.#concernsKubernetes = true;
        if (purpose === 'write') await this.#findLease(step);
      }
      yield step;
    }
    if (await this.#isRenewed())
      throw new ControllersMayRun(
        'kube-controller-manager is running, and would delete or duplicate objects; stop it on all control plane nodes, and run the undo again',
      );
  }

  async #findLease(step: UndoStep): Promise<void> {
    if (this.#misses.size >= knownKeysLimit) this.#misses.clear();
    const keys = leaseKeysFor(step.key);
    for (const key of keys) {
      if (!this.#leases.has(key) && !this.#misses.has(key)) await this.#lookUp(key);
      if (this.#leases.has(key)) return;
    }
    const denied = keys.findLast((key) => this.#misses.get(key) === 'denied');
    // Other programs use the folder /registry/ too.
    if (denied !== undefined && hasObject(step))
      throw new ControllersMayRun(
        `these are objects of Kubernetes, whose controller manager must be stopped; to check that, the undo needs a user who may read ${printable(denied)}`,
      );
  }

  async #lookUp(key: string): Promise<void> {
    try {
      const revision = await this.#revisionOf(key);
      if (revision === undefined) this.#misses.set(key, 'absent');
      else this.#leases.set(key, revision);
    } catch (error) {
      if (!hasReason(error, 'ACCESS_DENIED')) throw error;
      this.#misses.set(key, 'denied');
    }
  }

  async #isRenewed(): Promise<boolean> {
    if (this.#leases.size === 0) return false;
    await this.clock.sleep(renewalLimitMs, this.limits.signal);
    for (const [key, revision] of this.#leases) if ((await this.#revisionOf(key)) !== revision) return true;
    return false;
  }

  async #revisionOf(key: string): Promise<number | undefined> {
    for await (const { revision } of this.clerk.list(key, { ...this.limits, keysOnly: true }))
      return revision;
    return undefined;
  }
}
