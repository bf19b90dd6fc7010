/** The messages between `synod lock` and the guard of its job. */
import type { Inheritance } from '../../../nodejs/inheritance.js';

/** The monotonic clock of the machine. A duration would be outdated by the time that a stalled process reads it. */
export const machineMs = (): number => Number(process.hrtime.bigint() / 1_000_000n);

/** How often the command reports the time of the lock, and the guard checks it. */
export const checkIntervalMs = (ttlMs: number): number => Math.min(ttlMs / 40, 250);

export interface JobStart {
  readonly kind: 'start';
  readonly words: readonly string[];
  /** The guard has the descriptors under the same numbers. */
  readonly inherited: Inheritance;
  readonly ttlMs: number;
  /** The `machineMs` until which the lock is certainly held. */
  readonly heldUntilMs: number;
}

export type ToGuard =
  | JobStart
  | { readonly kind: 'held'; readonly heldUntilMs: number }
  | { readonly kind: 'signal'; readonly signal: NodeJS.Signals };

export type JobEnd =
  /** No process of the job is left. */
  | { readonly kind: 'ended'; readonly exitCode: number }
  /** The guard has ended the job, because the lock was about to expire. */
  | { readonly kind: 'expired' }
  | { readonly kind: 'not-started'; readonly problem: string };

export type FromGuard =
  | { readonly kind: 'started'; readonly group: number }
  /** The program has exited, and has left processes behind. */
  | { readonly kind: 'lingering' }
  | JobEnd;
