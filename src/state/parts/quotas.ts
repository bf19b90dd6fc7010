import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import { unchanged } from '../mvcc/operation.js';
import type { VersionedStore } from '../mvcc/store.js';
import { notAvailable, type WriteResult } from '../operation.js';
import { QuotaCheck } from './quota-check.js';
import { changeQuotas, prefixProblem, type QuotaChange } from '../quotas/table.js';
import type { State } from '../state.js';
import type { Part } from './part.js';

/** A late copy must not undo a newer change, so this is an operation of a write and no command of its own. */
export function applyQuotaChange(state: State, change: QuotaChange, store: VersionedStore): WriteResult {
  if (!state.version.hasQuotas) return notAvailable;
  // A replica of an earlier release does not decode the field.
  const known = state.version.hasQuotaHeadroom ? change : { ...change, headroomBytes: undefined };
  const quotas = changeQuotas(state.administration.quotas, known, store.revision);
  if (typeof quotas === 'string') return { kind: 'stored', outcome: quotas };
  state.administration = { ...state.administration, quotas };
  followQuotas(state);
  return { kind: 'stored', outcome: unchanged(store) };
}

/** Must follow each command that can replace the quotas or the store. */
export const followQuotas = ({ meter, administration, store }: State): void =>
  meter.follow(administration.quotas, store.versions);

/** Returns undefined if no prefix has a quota. */
export function quotaCheckOf({ administration: { quotas }, meter, store }: State): QuotaCheck | undefined {
  if (quotas === undefined || quotas.entries.length === 0) return undefined;
  return new QuotaCheck(quotas, meter, store.versions);
}

export const quotasPart: Part<'count-prefix'> = {
  rules: {
    'count-prefix': {
      isRepeatable: () => true,
      toWire: ({ prefix, end }) => ({
        $case: 'countPrefix',
        value: {
          prefix: fromBinaryString(prefix),
          end: end === undefined ? undefined : fromBinaryString(end),
        },
      }),
      problem: ({ prefix }) => prefixProblem(prefix),
      *apply({ state, budget }, command) {
        yield* state.meter.countPage(command, budget);
        return { kind: 'administered' };
      },
    },
  },
  fromWire(kind) {
    if (kind?.$case !== 'countPrefix') return undefined;
    const { prefix, end } = kind.value;
    return { kind: 'count-prefix', prefix: toBinaryString(prefix), end: end && toBinaryString(end) };
  },
};
