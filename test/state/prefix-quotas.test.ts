import { expect } from 'chai';
import { seededRandom } from '../../src/runtime/random.js';
import { miscount } from '../../src/sim/monitors/prefix-quotas.js';
import { initialAdministration } from '../../src/state/administration.js';
import { encodeAdministration } from '../../src/state/codec/administration-wire.js';
import type { ImportAction } from '../../src/state/import/steps.js';
import { defaultSessionParameters, quotaCountLimit } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { contains, oneKey, withPrefix, type KeyRange } from '../../src/state/mvcc/key-range.js';
import type { TransactionOperation } from '../../src/state/mvcc/transaction.js';
import type { Result, WriteOperation } from '../../src/state/operation.js';
import type { QuotaChange } from '../../src/state/quotas/table.js';
import { firstMap, vacancy } from '../../src/state/shards/map.js';
import { session } from '../support/commands.js';
import { DrivenState, keeping, putting, transaction } from './driven-state.js';

const deleting = (range: KeyRange): TransactionOperation => ({ kind: 'delete', range });

function outcomeOf(result: Result): string {
  if (result.kind === 'refused') return result.detail;
  return result.kind === 'stored' && typeof result.outcome === 'string' ? result.outcome : 'done';
}

describe('the quota of a prefix', () => {
  let driven: DrivenState;
  const change = (prefix: string, fields: Partial<QuotaChange> = {}) =>
    outcomeOf(driven.run({ kind: 'change-quota', change: { prefix, isRemoval: false, ...fields } }));
  const count = (end?: string) => driven.apply({ kind: 'count-prefix', prefix: 'a/', end });
  const limit = (fields: Partial<QuotaChange>) => {
    change('a/', fields);
    count();
  };
  const run = (...operations: TransactionOperation[]) => outcomeOf(driven.run(transaction(...operations)));
  const use = () => driven.state.prefixUses[0]!;

  beforeEach(() => (driven = new DrivenState()));

  it('rejects a whole transaction, names limit and use, and raises no alarm', () => {
    driven.apply({ kind: 'set-limits', quotaBytes: 2000, historyBytes: 2 ** 28, isDefault: false });
    run(putting('a/1', 'xx'));
    limit({ limitBytes: 10 });
    const refused = driven.issue(transaction(putting('b'), putting('a/2', 'x'.repeat(5000))));
    const message =
      'quota exceeded for prefix "a/": the limit is 10 bytes; 5 are in use, and the write adds 5003';
    expect(outcomeOf(driven.apply(refused))).to.equal(message);
    expect(driven.state.store.size).to.equal(1);
    expect(run(putting('a0', 'x'.repeat(20)), putting('a/2', 'xx'))).to.equal('done');

    change('a/', { isRemoval: true });
    expect(driven.state.versions.sizeObserver).to.equal(undefined);
    driven.reload();
    expect(outcomeOf(driven.apply(refused)), 'a late copy').to.equal(message);
  });

  it('admits writes that do not grow a prefix above its limits', () => {
    run(putting('a/1', 'xxx'), putting('a/2', 'xxx'), putting('a/3'));
    limit({ limitBytes: 1, limitKeys: 1 });
    expect(run(putting('a/1', 'yyy'), keeping('a/2'))).to.equal('done');
    expect(run(putting('a/4'), deleting(oneKey('a/3')))).to.equal('done');
    expect(run(keeping('a/9'))).to.equal('key-not-found');
    expect(run(putting('a/1', 'xxxx'))).to.include('1 bytes');
  });

  for (const [place, limitBytes] of [
    ['at', 300],
    ['far above', 10],
  ] as const)
    it(`lets existing keys grow within its headroom ${place} its limit, which deletions refill`, () => {
      const resize = (key: string, bytes: number) => run(putting(key, 'x'.repeat(bytes - key.length)));
      for (const key of ['a/1', 'a/2', 'a/3']) resize(key, 100);
      limit({ limitBytes, headroomBytes: 24 });
      expect(resize('a/4', 3), 'a new key').to.include('quota exceeded');
      expect([resize('a/1', 112), resize('a/2', 112)]).to.deep.equal(['done', 'done']);
      driven.reload();
      expect(run(deleting(oneKey('a/3')), putting('a/4', 'x'.repeat(97)))).to.equal('done');
      expect(resize('a/4', 101)).to.include('324 are in use');
      run(deleting(oneKey('a/1')));
      const roomBytes = Math.max(0, limitBytes - 212) + 24;
      expect(resize('a/4', 100 + roomBytes)).to.equal('done');
      expect(resize('a/4', 101 + roomBytes)).to.include('quota exceeded');
    });

  it('gives one write only a little of its headroom', () => {
    run(putting('a/1', ''));
    limit({ headroomBytes: 2 ** 20 });
    change('a/', { limitBytes: 3 });
    expect(run(putting('a/1', 'x'.repeat(4097)))).to.include('quota exceeded');
    expect(run(putting('a/1', 'x'.repeat(4096)))).to.equal('done');
    change('a/', { headroomBytes: 0 });
    expect(run(putting('a/1', 'x'.repeat(4097)))).to.include('quota exceeded');
  });

  it('checks the values that the writes of KVService store', () => {
    limit({ limitBytes: 8 });
    let sequence = 1;
    const write = (kind: WriteOperation['kind'], value: string) =>
      outcomeOf(
        driven.apply({
          kind: 'write',
          session: session(1, ++sequence),
          operation: { kind, key: 'a/1', value },
        }),
      );
    expect([write('put', 'ää'), write('append', 'x')]).to.deep.equal(['done', 'done']);
    for (const refusal of [write('append', 'x'), write('put', 'äää'), write('put-hash', '')])
      expect(refusal).to.include('8 are in use');
  });

  it('decides random transactions by their net effect', () => {
    const random = seededRandom(1);
    const key = () => `a/${random.below(9)}`;
    const bytesOf = (sizes: Map<string, number>) => [...sizes.values()].reduce((sum, size) => sum + size, 0);
    let sizes = new Map<string, number>();
    limit({ limitKeys: 5, limitBytes: 40 });
    for (let round = 0; round < 1000; round += 1) {
      const next = new Map(sizes);
      const operations = Array.from({ length: 1 + random.below(6) }, () => {
        const range = { key: key(), end: [undefined, key(), key(), '\0'][random.below(4)] };
        if (random.below(3) === 0) {
          for (const name of next.keys()) if (contains(range, name)) next.delete(name);
          return deleting(range);
        }
        const value = 'x'.repeat(random.below(12));
        next.set(range.key, range.key.length + value.length);
        return putting(range.key, value);
      });
      const fits = next.size <= 5 && bytesOf(next) <= 40;
      expect(run(...operations) === 'done', JSON.stringify(operations)).to.equal(fits);
      if (fits) sizes = next;
      expect(use()).to.include({ keys: sizes.size, bytes: bytesOf(sizes) });
    }
  });

  it('is counted in bounded pages, between writes and across snapshots', () => {
    run(...Array.from({ length: 4200 }, (_, index) => putting(`a/${1000 + index}`)));
    change('a/', { limitKeys: 20 });
    count('a/1010');
    count('a/1005');
    expect(run(putting('a/0'), putting('a/1010', 'x'), deleting(withPrefix('a/102')))).to.equal('done');
    const digest = driven.state.digest();
    driven.reload();
    expect(driven.state.digest()).to.deep.equal(digest);
    expect(use()).to.include({ keys: 11, cursor: 'a/1010' });
    count();
    expect(driven.state.digest()).not.to.deep.equal(digest);
    expect(run(putting('a/new'))).to.include('at least 4107 are in use');
    count();
    expect(use()).to.include({ keys: 4191, cursor: undefined });
    expect(miscount(driven.state.versions, use())).to.equal(undefined);
  });

  it('counts an import without stopping it', () => {
    limit({ limitKeys: 1 });
    let number = 0;
    const step = (action: ImportAction) =>
      driven.apply({ kind: 'import', run: 'one', number: ++number, action });
    const changes = [2, 5, 6].map((modRevision) => ({
      key: `a/${modRevision}`,
      value: 'x',
      createRevision: modRevision,
      modRevision,
      version: 1,
      lease: undefined,
    }));
    for (let attempt = 0; attempt < 2; attempt += 1) {
      step({ kind: 'begin', compactRevision: 5 });
      count();
      step({ kind: 'changes', changes, isComplete: true });
      expect(use()).to.include({ keys: 3, bytes: 12 });
    }
  });

  it('does not nest, keeps omitted limits, and is one of a limited number', () => {
    limit({ limitKeys: 1, limitBytes: 2 });
    expect([change('a'), change('a/b')]).to.deep.equal(['quota-nested', 'quota-nested']);
    expect(change('a', { isRemoval: true })).to.equal('quota-not-found');
    for (const prefix of ['', 'x'.repeat(257)]) expect(() => change(prefix)).to.throw('1 to 256 bytes');
    for (let index = 1; index < quotaCountLimit; index += 1) change(`b${index}/`);
    expect([change('c'), change('a/', { limitKeys: 0 })]).to.deep.equal(['quotas-full', 'done']);
    expect(driven.state.administration.quotas!.entries[0]).to.include({ limitKeys: 0, limitBytes: 2 });
  });

  it('needs state version 15, and reaches a group after its upgrade', () => {
    driven.state = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 14,
    });
    driven.apply({ kind: 'open-session', idOffset: 0 });
    expect(change('a/')).to.equal('not-available');

    const copy = (version: number, revision: number) => {
      const entries = [
        { prefix: 'a/', limitKeys: revision, limitBytes: 0, rateBytesPerSecond: 0, headroomBytes: 7 },
      ];
      const quotas = { revision, storeRevision: 1, entries };
      const administration = Buffer.from(encodeAdministration({ ...initialAdministration, quotas }));
      const groups = [vacancy(1, 'one'), vacancy(2, 'two')];
      const value = {
        group: 2,
        map: { ...firstMap(groups[0]!), groups, version },
        administration,
        revision: 1,
      };
      const result = driven.apply({ kind: 'shard', command: { kind: { $case: 'copy', value } } });
      const taken = driven.state.administration;
      return [
        result.kind === 'sharded' && result.result.hasQuotas,
        taken.sharding!.map!.version,
        taken.quotas?.revision,
      ];
    };
    driven.apply({ kind: 'shard', command: { kind: { $case: 'enrol', value: 'one' } } });
    expect(copy(3, 9)).to.deep.equal([undefined, 3, undefined]);
    driven.apply({ kind: 'raise-version', stateVersion: 15 });
    expect(copy(2, 8), 'a late copy').to.deep.equal([true, 3, 8]);
    expect(copy(3, 9)).to.deep.equal([true, 3, 9]);
    expect(copy(2, 8)).to.deep.equal([true, 3, 9]);

    const headroom = () => driven.state.administration.quotas!.entries[0]!.headroomBytes;
    expect(headroom(), 'as release 0.5.0 decodes the copy').to.equal(undefined);
    driven.apply({ kind: 'raise-version', stateVersion: 16 });
    copy(3, 9);
    expect(headroom()).to.equal(7);
  });

  it('has no headroom before state version 16', () => {
    driven.state = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 15,
    });
    driven.apply({ kind: 'open-session', idOffset: 0 });
    limit({ limitBytes: 3, headroomBytes: 9 });
    expect(run(putting('a/1', ''))).to.equal('done');
    expect(run(putting('a/1', 'x'))).to.include('quota exceeded');
  });
});
