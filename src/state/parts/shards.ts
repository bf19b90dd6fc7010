import { keptRequestLimitsOf } from '../machine-options.js';
import { unchanged, type StoreOperation } from '../mvcc/operation.js';
import type { VersionedStore } from '../mvcc/store.js';
import type { Admission } from '../mvcc/transaction.js';
import type { WriteResult } from '../operation.js';
import { shardCommandProblem } from '../shards/command-check.js';
import { withCompaction, noResult, notUpgraded, applyShardCommand } from '../shards/commands.js';
import { beginEnding } from '../shards/leases.js';
import type { State } from '../state.js';
import type { Part } from './part.js';
import { followQuotas } from './quotas.js';

/** Records what other groups must do for an operation. Returns its result if nothing is left to do in this group. */
export function runOverGroups(
  state: State,
  operation: StoreOperation,
  store: VersionedStore,
): WriteResult | undefined {
  const { administration } = state;
  if (operation.kind === 'compact' && operation.revision <= store.revision)
    state.administration = withCompaction(administration, operation.revision);
  return operation.kind === 'revoke-lease' && beginEnding(administration.sharding, store, operation.id)
    ? { kind: 'stored', outcome: unchanged(store) }
    : undefined;
}

/** Groups send these to each other again until they get a response, so a late copy is usual. */
const repeatableKinds = new Set<string | undefined>(['advance', 'copy', 'step', 'compact', 'lease']);

export const shardsPart: Part<'shard'> = {
  rules: {
    shard: {
      isRepeatable: ({ command }) => repeatableKinds.has(command.kind?.$case),
      toWire: ({ command }) => ({ $case: 'shard', value: command }),
      problem: ({ command }) => shardCommandProblem(command),
      *apply({ state, budget }, { command }) {
        const { version, requests, admits } = state;
        const store = state.store.versions;
        if (!version.allowsShards) return { kind: 'sharded', result: { ...noResult, problem: notUpgraded } };
        const lengthenHistory = (): void => store.raiseHistoryLimit(state.usedHistoryLimitBytes);
        // A move that does not fit must not raise the alarm.
        const hasRoom: Admission = (entries, bytes) => {
          const { limits } = state;
          const isAdmitted = admits(entries, bytes);
          state.limits = limits;
          return isAdmitted;
        };
        const keptRequestLimits = keptRequestLimitsOf(state.options);
        const context = {
          store,
          requests,
          keptRequestLimits,
          lengthenHistory,
          hasRoom,
          admits,
          version,
          budget,
        };
        const { administration, result } = yield* applyShardCommand(state.administration, context, command);
        state.administration = administration;
        followQuotas(state);
        return { kind: 'sharded', result };
      },
    },
  },
  fromWire: (kind) => (kind?.$case === 'shard' ? { kind: 'shard', command: kind.value } : undefined),
};
