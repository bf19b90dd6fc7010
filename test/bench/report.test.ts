import { expect } from 'chai';
import { reportOf, withReport } from '../../bench/report.js';
import { median, percentile, summarize } from '../../bench/statistics.js';
import { rowNames, selectSeries } from '../../bench/workloads.js';

describe('statistics', () => {
  it('take the middle value, in any order', () => {
    expect(median([9, 1, 5])).to.equal(5);
    expect(median([10, 2])).to.equal(6);
    expect(median([100, 20, 3, 4])).to.equal(12);
    expect(summarize([5, 1, 9])).to.deep.equal({ median: 5, lowest: 1, highest: 9 });
    expect(() => median([])).to.throw(RangeError);
  });

  it('take a percentile by its rank, in any order', () => {
    expect(
      percentile(
        Array.from({ length: 200 }, (_, index) => 200 - index),
        0.99,
      ),
    ).to.equal(198);
    expect(percentile([3], 0.99)).to.equal(3);
    expect(percentile([], 0.99)).to.equal(null);
  });
});

describe('the rows of the benchmark', () => {
  it('include those that a selected row needs, in their order', () => {
    expect(selectSeries(['put-tls', 'pages']).map(({ rows }) => rows.map(({ name }) => name))).to.deep.equal([
      ['put-tls'],
      ['put-cold', 'put', 'put-4k', 'pages'],
    ]);
  });
});

describe('the report of the benchmark', () => {
  const rows = selectSeries(rowNames).flatMap((series) => series.rows);
  const resultsOf = (name: string, times: number[], cpuSeconds: number, p99Ms: number) => {
    const samples = times.map((seconds) => ({
      operations: 6000,
      seconds,
      cpuSeconds,
      p99Ms,
      anonymousBytes: 2 ** 28,
      mappedBytes: 2 ** 29,
    }));
    return {
      name,
      samples: new Map(rows.map((row) => [row, samples])),
      pausesMs: times.map((time) => 100 * time),
    };
  };
  const report = reportOf(resultsOf('Synod', [1, 5], 3, 7), resultsOf('etcd', [2, 1], 1.2, 9));
  const cellsOf = (title: string) =>
    report
      .split('\n')
      .map((line) => line.split(/ *\| */).slice(1, -1))
      .find(([first]) => first === title)!
      .slice(1);

  it('divides all work by all time, and marks what the other system does better', () => {
    expect(cellsOf('Put')).to.deep.equal([
      '2,000 / 4,000',
      '**0.50** (0.20–2.00)',
      '**500 / 200**',
      '7.0 / 9.0',
      '256 / 256',
      '512 / 512',
    ]);
    expect(report).to.include('300 ms with Synod and 150 ms with etcd');
  });

  it('has no rate where the client sets it', () => {
    expect(cellsOf('Idle second')).to.deep.equal(['–', '–', '**500 / 200**', '–', '256 / 256', '512 / 512']);
  });

  it('replaces only the results of a page', () => {
    const page = (text: string) =>
      `a\n<!-- results: written by make bench -->\n\n${text}\n\n<!-- end of results -->\nb`;
    expect(withReport(page('old'), 'new')).to.equal(page('new'));
    expect(() => withReport('a', 'new')).to.throw('the page has no lines');
  });
});
