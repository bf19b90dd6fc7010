import { withAuthChange, type Issuer } from '../administration.js';
import { changesProtection, type AuthChange } from '../auth/changes.js';
import { loginToWire, loginFromWire } from '../codec/administration-wire.js';
import { unchanged } from '../mvcc/operation.js';
import type { VersionedStore } from '../mvcc/store.js';
import { notAvailable, type Result, type WriteResult } from '../operation.js';
import { withOwnAuthChange } from '../shards/origin.js';
import type { State } from '../state.js';
import type { Part } from './part.js';

export const rightsChanged: Result = {
  kind: 'refused',
  refusal: 'rights-changed',
  detail: 'permissions changed',
};

/** Whether a permission may have been withdrawn since the command was checked (R23). */
export const isFenced = (state: State, { fence }: Issuer): boolean => fence < state.administration.fence;

/** Changes users or roles. That must happen once, so it is an operation of a write and no command of its own. */
export function applyAuthChange(state: State, change: AuthChange, store: VersionedStore): WriteResult {
  if (!state.version.hasAdministration) return notAvailable;
  if (changesProtection(change) && !state.version.recordsProtection) return notAvailable;
  const next = withAuthChange(state.administration, change);
  if (typeof next === 'string') return { kind: 'stored', outcome: next };
  state.administration =
    changesProtection(change) && change.action !== 'unprotect'
      ? withOwnAuthChange(state.administration, next)
      : next;
  return { kind: 'stored', outcome: unchanged(store) };
}

export const usersPart: Part<'log-in'> = {
  rules: {
    'log-in': {
      isRepeatable: () => true,
      toWire: (login) => ({ $case: 'logIn', value: loginToWire(login) }),
      apply({ loggedIn }, login) {
        loggedIn.emit(login);
        return { kind: 'administered' };
      },
    },
  },
  fromWire: (kind) => (kind?.$case === 'logIn' ? loginFromWire(kind.value) : undefined),
};
