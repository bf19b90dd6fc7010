import { expect } from 'chai';
import { Assignment } from '../../../gen/synod/shard/v1/state.js';
import type { MapChange, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { onlyGroup } from '../../../src/state/shards/commands.js';
import { changeMap } from '../../../src/state/shards/map-changes.js';
import { mapAt, mapOf, withNextMap } from '../../../src/state/shards/map-versions.js';
import { prefixSpan } from '../../../src/state/mvcc/spans.js';
import { keyOfOtherUnit, unitOf } from '../../../src/state/shards/units.js';
import { groupNamed } from './two-groups.js';

describe('units', () => {
  const rules = [
    { prefix: '/t/', depth: 2 },
    { prefix: '/t/big/', depth: 0 },
  ];

  it('follow the longest prefix, and skip empty segments', () => {
    const starts = ['/t/a/b/c/d', '/t//a//b/c', '/t/a/b', '/t/big/x/y/z', '/u'].map(
      (key) => unitOf(rules, key)?.start,
    );
    expect(starts).to.deep.equal(['/t/a/b/', '/t//a//b/', '/t/a/b', '/t/big/x/y/z', undefined]);
  });

  it('join all keys without a rule, but no range that crosses a rule', () => {
    const other = (...prefixes: string[]) => keyOfOtherUnit(rules, prefixes.map(prefixSpan));
    expect([other('/a', '/z'), other('/t/a/b/', '/t/a/b/c')]).to.deep.equal([undefined, undefined]);
    expect([other('/'), other('/t/a/b/', '/z'), other('/t/a/b')]).to.deep.equal(['/t/', '/z', '/t/a/b\0']);
  });
});

describe('the map', () => {
  let sharding = onlyGroup(groupNamed('1'));
  const versions: ShardMap[] = [];
  const change = (kind: MapChange['kind']) => {
    const next = changeMap(mapOf(sharding), kind);
    if (typeof next !== 'string') sharding = withNextMap(sharding, next) ?? sharding;
    return (versions[mapOf(sharding).version] = mapOf(sharding));
  };
  beforeEach(() => {
    sharding = onlyGroup(groupNamed('1'));
    change({ $case: 'allow', value: { prefix: '', depth: 1 } });
  });

  it('stays even through joins and leaves with the fewest moves, and keeps 1,024 earlier versions', () => {
    const random = seededRandom(1);
    let map = change({ $case: 'split', value: { keys: Array.from('123456789') } });
    for (let round = 0; round < 500; round += 1) {
      const [before, number] = [map, 1 + random.below(Math.min(14, map.groups.length + 1))];
      map = change(
        random.below(2) === 0
          ? { $case: 'join', value: { groups: [groupNamed(`${number}`)] } }
          : { $case: 'leave', value: { numbers: [number] } },
      );
      for (let move = map.moves[0]; move !== undefined; move = map.moves[0]) {
        expect([move.source, move.target]).to.include(number);
        for (const $case of ['switch', 'finish'] as const)
          map = change({ $case, value: { move: move.number, floor: 0, problem: '' } });
      }
      const counts = map.groups
        .filter(({ isDraining }) => !isDraining)
        .map((one) => map.shards.filter(({ group }) => group === one.number).length);
      expect(Math.max(...counts) - Math.min(...counts)).to.be.at.most(1);
      expect(counts.reduce((sum, count) => sum + count)).to.equal(before.shards.length);
    }
    for (const age of [1, 2, 500, 1024]) {
      const { groups, shards } = versions[map.version - age]!;
      const decoded = (all: Assignment[]) =>
        all.map((shard) => Assignment.decode(Assignment.encode(shard).finish()));
      const kept = mapAt(sharding, map.version - age)!;
      expect([kept.groups, decoded(kept.shards)]).to.deep.equal([groups, decoded(shards)]);
    }
    expect(mapAt(sharding, map.version - 1025)).to.equal(undefined);
  });

  it('orders no second move of a key before the first one is finished', () => {
    change({ $case: 'join', value: { groups: [groupNamed('2')] } });
    change({ $case: 'pin', value: { ...prefixSpan('a'), group: 2 } });
    const value = { move: 1, floor: 0, problem: '' };
    change({ $case: 'switch', value });
    expect(change({ $case: 'pin', value: { ...prefixSpan('a'), group: 1 } }).moves).to.have.length(1);
    expect(change({ $case: 'finish', value }).moves).to.deep.equal([
      { number: 2, ...prefixSpan('a'), source: 2, target: 1 },
    ]);
  });
});
