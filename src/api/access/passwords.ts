import type { CancelSignal } from '../../runtime/cancellation.js';

/** Who waits for a password to be hashed or checked. */
export interface Attempt {
  readonly connection: object;
  readonly signal: CancelSignal;
}

export interface Passwords {
  hash(password: string, attempt: Attempt): Promise<string>;
  /** Takes as long without a hash, so that the time does not show which users exist. */
  matches(password: string, hash: string | undefined, attempt: Attempt): Promise<boolean>;
}
