import { expect } from 'chai';
import { EvictingPool } from '../../src/runtime/evicting-pool.js';

describe('an evicting pool', () => {
  it('evicts the holders that have been stalled for the longest time when they hold too much', () => {
    const evicted: number[] = [];
    const pool = new EvictingPool<number>(100, (holder) => evicted.push(holder));
    for (const [holder, bytes] of [
      [3, 90],
      [3, 0],
      [0, 40],
      [1, 40],
      [0, 50],
      [2, 40],
    ] as const)
      pool.set(holder, bytes);
    expect(evicted).to.deep.equal([1]);
    pool.set(3, 500);
    expect([evicted, pool.usedBytes]).to.deep.equal([[1, 0, 2], 500]);
  });

  it('can keep a holder that exceeds its limit beside small ones', () => {
    const evicted: string[] = [];
    const pool = new EvictingPool<string>(100, (holder) => evicted.push(holder), 50);
    pool.set('large', 500);
    pool.set('small', 10);
    expect(evicted).to.deep.equal([]);
    pool.set('second large', 500);
    expect(evicted).to.deep.equal(['large']);
  });
});
