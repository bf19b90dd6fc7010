import { expect } from 'chai';
import { Histogram, quantile } from '../../src/runtime/histogram.js';

describe('a histogram', () => {
  it('counts a value in the first bucket whose bound is not smaller', () => {
    const histogram = new Histogram([1, 10]);
    for (const value of [0, 1, 2, 11]) histogram.record(value);
    expect([...histogram.counts, histogram.sum]).to.deep.equal([2, 1, 1, 14]);
  });

  it('interpolates quantiles, up to the last bound', () => {
    expect([0.25, 0.625, 1].map((fraction) => quantile(fraction, [2, 1, 1], [1, 10]))).to.deep.equal([
      0.5, 5.5, 10,
    ]);
    expect(quantile(0.5, [0, 0, 0], [1, 10])).to.equal(undefined);
  });
});
