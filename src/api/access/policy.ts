import { createHash, timingSafeEqual } from 'node:crypto';
import type { KeySet } from '../../state/auth/key-set.js';

/** A user with the rights of all of its roles. */
export interface User {
  readonly name: string;
  readonly read: KeySet;
  readonly write: KeySet;
  /** Snapshots of the whole state. */
  readonly isAdmin: boolean;
  /** Whether it may compact the history of all keys without the role `root`. */
  readonly mayCompact?: boolean;
  /** SHA-256 hashes of the tokens that identify the user. */
  readonly tokenHashes: readonly Uint8Array[];
  /** Present for a user of the Auth API. `isOutdated`: its token is too old for requests with keys. */
  readonly stored?: {
    readonly name: string;
    readonly isOutdated: boolean;
    readonly tokensFrom?: number | undefined;
  };
}

export const hashToken = (token: string): Uint8Array => createHash('sha256').update(token).digest();

/** The users of a cluster. */
export class Policy {
  readonly #users: ReadonlyMap<string, User>;

  constructor(users: readonly User[]) {
    this.#users = new Map(users.map((user) => [user.name, user]));
  }

  userNamed(name: string): User | undefined {
    return this.#users.get(name);
  }

  /** Takes the same time for every token: compares all bytes of all hashes. */
  userWithToken(token: string): User | undefined {
    const hash = hashToken(token);
    let found: User | undefined;
    for (const user of this.#users.values()) {
      for (const expected of user.tokenHashes) if (timingSafeEqual(hash, expected)) found = user;
    }
    return found;
  }
}
