import type { Edit, Mutant } from './mutant.js';

const simulated = (name: string, rule: string, file: string, find: string, replace: string): Mutant => ({
  name,
  rule: `R26: ${rule}`,
  engine: 'omnipaxos',
  setsQuotas: true,
  edits: [{ file: `state/${file}.js`, find, replace }],
});

const withShards = (...mutant: Parameters<typeof simulated>): Mutant => ({
  ...simulated(...mutant),
  groups: 3,
});

const tested = (...mutant: Parameters<typeof simulated>): Mutant => ({
  ...simulated(...mutant),
  detectedBy: 'state/prefix-quotas',
});

const report = 'this.sizeObserver?.onChange(change, superseded);';

/** A setting in which every seed has a quota of the store. */
const everyStoreHasQuota: Edit = {
  file: 'sim/plan.js',
  find: "deriveSeed(seed, 'has quota') % 10 !== 0",
  replace: 'false',
};

const historyMutants: readonly Mutant[] = [
  {
    name: 'compacted-history-fills-the-quota',
    rule: 'R14: history that no member keeps raises no alarm',
    engine: 'omnipaxos',
    setting: [everyStoreHasQuota],
    edits: [{ file: 'state/machine.js', find: 'trimHistory(state);', replace: '' }],
  },
  {
    name: 'compacted-history-without-a-bound',
    rule: 'R14: history that no member keeps is trimmed',
    engine: 'omnipaxos',
    setting: [everyStoreHasQuota],
    edits: [
      { file: 'state/parts/limits.js', find: 'store.trimHistory(state.historyLimitBytes);', replace: '' },
    ],
  },
  {
    name: 'kept-history-trimmed',
    rule: 'R14: only compactions drop the history that a member keeps',
    engine: 'omnipaxos',
    detectedBy: 'state/kept-history',
    edits: [{ file: 'state/parts/limits.js', find: '|| chosenBytes === untilCompacted', replace: '' }],
  },
  {
    name: 'kept-history-awaits-absent-member',
    rule: 'R14: one member is enough to keep the history',
    engine: 'omnipaxos',
    detectedBy: 'replica/limits',
    edits: [{ file: 'replica/limits.js', find: '!isHistoryKept(present)', replace: 'true' }],
  },
];

export const quotaMutants: readonly Mutant[] = [
  ...historyMutants,
  simulated(
    'deferred-deletion-keeps-quota',
    'a deferred deletion frees the quota',
    'mvcc/store',
    'this.#count(tombstone, version);',
    'this.#count(tombstone, version); this.sizeObserver?.onChange(version, undefined);',
  ),
  simulated(
    'ended-lease-keeps-quota',
    'the end of a lease frees the quota',
    'mvcc/large-deletions',
    'deleteKey(store, key);',
    'store.sizeObserver?.onChange(store.get(key), undefined); deleteKey(store, key);',
  ),
  simulated(
    'uncounted-key-counted-twice',
    'a counter ignores the keys from its cursor on',
    'quotas/meter',
    'change.key >= counter.cursor',
    'false',
  ),
  simulated(
    'counters-not-installed',
    'a replica takes the counters from a snapshot',
    'machine',
    'store.versions, prefixUses ?? []',
    'store.versions, (prefixUses ?? []).map((use) => ({ ...use, bytes: 0 }))',
  ),
  simulated(
    'quota-checks-one-put',
    'the puts of a transaction count together',
    'parts/quota-check',
    'growths.get(quota) ??',
    '',
  ),
  tested(
    'headroom-without-a-total',
    'the headroom is a fixed total',
    'quotas/headroom',
    'usedBytes > baseBytes + headroomBytes',
    'usedBytes > baseBytes',
  ),
  withShards(
    'moved-keys-not-counted',
    'the keys that a move brings or erases count',
    'mvcc/store',
    report,
    `if (change.origin === undefined) ${report}`,
  ),
  withShards(
    'copied-quota-not-counted',
    'a group counts the quotas that it receives',
    'parts/shards',
    'followQuotas(state);',
    '',
  ),
  tested(
    'imported-keys-not-counted',
    'the keys of an import count',
    'mvcc/store',
    'this.sizeObserver?.onChange(version, before);',
    '',
  ),
  tested(
    'replaced-key-freed-twice',
    'a key that is deleted and put frees its bytes once',
    'parts/quota-check',
    '|| puts.has(key)',
    '',
  ),
];
