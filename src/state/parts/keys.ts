import type { Sliced } from '../../runtime/time-slices.js';
import { isClosed } from '../administration.js';
import { isHeld } from '../messages/changeover.js';
import { utf8Of } from '../codec/write-decoder.js';
import { renewLeases, expireLease } from '../mvcc/operation.js';
import { notAvailable, type GetOperation, type Result, type LeaseCommand } from '../operation.js';
import { beginEnding } from '../shards/leases.js';
import { withExpiry } from '../shards/origin.js';
import { servesKey, notHere } from '../shards/ownership.js';
import type { State } from '../state.js';
import { operationProblem, leaseProblem } from '../validate.js';
import type { Part } from './part.js';
import { isFenced, rightsChanged } from './users.js';

/** Reads a text of `KVService`. */
export function readText({ administration: { sharding }, store }: State, operation: GetOperation): Result {
  return sharding && !servesKey(sharding, utf8Of(operation.key).text) ? notHere : store.get(operation);
}

/** The commands on keys and leases that are safe to repeat. Those that must run once are in ../writes/. */
export const keysPart: Part<'get' | LeaseCommand['kind']> = {
  rules: {
    get: {
      isRepeatable: () => true,
      toWire: ({ key }) => ({ $case: 'get', value: { key } }),
      problem: operationProblem,
      apply: ({ state }, operation) => readText(state, operation),
    },
    'renew-leases': {
      isRepeatable: () => true,
      toWire: ({ ids }) => ({ $case: 'renewLeases', value: { ids: [...ids] } }),
      problem: ({ ids }) => ids.map(leaseProblem).find((problem) => problem !== undefined),
      apply({ state }, { ids }, issuer) {
        const store = state.store.versions;
        if (!state.version.hasVersionedStore) return notAvailable;
        if (state.version.fencesRenewals && isFenced(state, issuer)) return rightsChanged;
        const renewed = renewLeases(store, ids, (lease) => isHeld(state.administration, lease));
        return { kind: 'leases-renewed', ids: renewed };
      },
    },
    'expire-lease': {
      isRepeatable: () => true,
      toWire: ({ id, renewal }) => ({ $case: 'expireLease', value: { id, renewal } }),
      problem: ({ id }) => leaseProblem(id),
      *apply({ state, budget }, { id, renewal }): Sliced<Result> {
        const store = state.store.versions;
        if (!state.version.hasVersionedStore) return notAvailable;
        const lease = store.leases.get(id);
        if (lease !== undefined && isHeld(state.administration, lease))
          return { kind: 'lease-expired', expired: false };
        const { revision } = store;
        const { sharding } = state.administration;
        const isDeferred = isClosed(state.administration) || beginEnding(sharding, store, id, renewal);
        const expired = !isDeferred && (yield* expireLease(store, id, renewal, budget));
        state.administration = withExpiry(state.administration, revision, store.revision);
        return { kind: 'lease-expired', expired };
      },
    },
  },
  fromWire(kind) {
    if (kind?.$case === 'get') return { kind: 'get', key: kind.value.key };
    if (kind?.$case === 'renewLeases') return { kind: 'renew-leases', ids: kind.value.ids };
    return kind?.$case === 'expireLease' ? { kind: 'expire-lease', ...kind.value } : undefined;
  },
};
