import type { VotingBackend } from '../../replica/service-backend.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import { grantsOf, type Auth } from '../../state/auth/auth.js';
import type { Passwords } from './passwords.js';
import type { User } from './policy.js';
import type { Tokens } from './tokens.js';

/** The state holds names as their UTF-8, in which etcd sorts them. */
export const storedName = (name: string): string => toBinaryString(Buffer.from(name));
export const shownName = (stored: string): string => fromBinaryString(stored).toString();

/** The users in the replicated state, as far as this replica has applied the log. */
export class StoredUsers {
  /** The existing users that have made calls since the last change of users or roles. */
  #known: { readonly auth: Auth; readonly users: Map<string, User> } | undefined;

  constructor(
    readonly replica: Pick<VotingBackend, 'administration' | 'frontend' | 'hasLeader' | 'hasState' | 'trail'>,
    readonly tokens: Tokens,
    readonly passwords: Passwords,
  ) {}

  get auth(): Auth {
    return this.replica.administration.auth;
  }

  /** As in etcd, a name that does not exist is a user without permissions. @param name as it is stored */
  userNamed(name: string, isOutdated = false): User {
    const { auth } = this;
    if (this.#known?.auth !== auth) this.#known = { auth, users: new Map() };
    const known = this.#known.users.get(name);
    if (known?.stored?.isOutdated === isOutdated) return known;
    const { read, write, isAdmin } = grantsOf(auth, name);
    const user = {
      name: shownName(name),
      read,
      write,
      isAdmin,
      tokenHashes: [],
      stored: { name, isOutdated, tokensFrom: auth.users.get(name)?.tokensFrom },
    };
    if (auth.users.has(name)) this.#known.users.set(name, user);
    return user;
  }

  /** Returns a user with its present permissions; undefined if it is not stored, or if its tokens have been revoked since. */
  recall({ stored }: User): User | undefined {
    const user = stored && this.auth.users.get(stored.name);
    return user !== undefined && user.tokensFrom === stored?.tokensFrom
      ? this.userNamed(stored.name)
      : undefined;
  }

  /** Returns a function that finds the user of a token; undefined if the token is not valid at that time. */
  finderOf(token: string): () => User | undefined {
    const verify = this.tokens.verifier(token);
    return () => {
      const claim = verify();
      const { users, revision } = this.auth;
      if (claim === undefined || claim.revision < (users.get(claim.user)?.tokensFrom ?? Infinity))
        return undefined;
      // A token from the future was issued before a restore, or this replica is behind.
      if (claim.revision > revision) return undefined;
      return this.userNamed(claim.user, this.tokens.areBoundToRevision && claim.revision < revision);
    };
  }
}
