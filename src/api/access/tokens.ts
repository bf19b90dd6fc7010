import { toBinaryString } from '../../runtime/bytes.js';
import type { Clock } from '../../runtime/clock.js';
import type { Listeners } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import type { Login } from '../../state/administration.js';
import { hashToken } from './policy.js';

/** What a token proves. */
export type Claim = Pick<Login, 'user' | 'revision'>;

/** The tokens that users get for their passwords. Each contains a dot. */
export interface Tokens {
  /** Whether any change of users or roles ends a token's access to keys. */
  readonly areBoundToRevision: boolean;
  /** @param announce puts a login into the log */
  issue(claim: Claim, announce: (login: Login) => Promise<unknown>): Promise<string>;
  /** Returns a function that checks the token at each use. That returns undefined if the token is unknown or has expired. */
  verifier(token: string): () => Claim | undefined;
}

/**
 * Takes a token of a later revision for one of the current revision. A party outside the cluster cannot know the revision, and claims
 * one that is far ahead. Tokens that replicas issue must not get this: one that is ahead was issued before a restore.
 */
export const acceptingLaterRevisions = (tokens: Tokens, currentRevision: () => number): Tokens => ({
  areBoundToRevision: tokens.areBoundToRevision,
  issue: (claim, announce) => tokens.issue(claim, announce),
  verifier(token) {
    const verify = tokens.verifier(token);
    return () => {
      const claim = verify();
      return claim && { user: claim.user, revision: Math.min(claim.revision, currentRevision()) };
    };
  },
});

/** Above it, the oldest tokens are dropped, and their clients log in again. */
const tokenLimit = 100_000;

/** Random tokens, whose hashes reach all replicas through the log. Each replica keeps them in memory while they are used there. */
export class SimpleTokens implements Tokens {
  readonly areBoundToRevision = false;
  readonly #logins = new Map<string, Claim & { endMs: number }>();
  #sweepMs = 0;

  constructor(
    loggedIn: Listeners<[Login]>,
    private readonly ttlMs: number,
    private readonly clock: Clock,
    private readonly random: Random,
  ) {
    loggedIn.add((login) => this.#add(login));
  }

  async issue(claim: Claim, announce: (login: Login) => Promise<unknown>): Promise<string> {
    const token = `${this.random.hex(32)}.${claim.revision}`;
    await announce({ kind: 'log-in', ...claim, tokenHash: toBinaryString(hashToken(token)) });
    return token;
  }

  verifier(token: string): () => Claim | undefined {
    const hash = toBinaryString(hashToken(token));
    return () => {
      const [login, nowMs] = [this.#logins.get(hash), this.clock.now()];
      if (login === undefined || login.endMs <= nowMs) return undefined;
      login.endMs = nowMs + this.ttlMs;
      return login;
    };
  }

  #add({ tokenHash, user, revision }: Login): void {
    const nowMs = this.clock.now();
    this.#logins.set(tokenHash, { user, revision, endMs: nowMs + this.ttlMs });
    if (nowMs < this.#sweepMs && this.#logins.size <= tokenLimit) return;
    this.#sweepMs = nowMs + this.ttlMs;
    for (const [hash, { endMs }] of this.#logins)
      if (endMs <= nowMs || this.#logins.size > 0.9 * tokenLimit) this.#logins.delete(hash);
  }
}
