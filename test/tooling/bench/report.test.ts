import { expect } from 'chai';
import { reportOf, withReport } from '../../../bench/report.js';
import { median, percentile, summarize } from '../../../bench/statistics.js';
import { rowNames, selectSeries } from '../../../bench/workloads.js';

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
      ['put-cold', 'put', 'put-4k', 'pages'],
      ['put-tls'],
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
      memberSeconds: cpuSeconds / 2,
      threadSeconds: cpuSeconds / 10,
      p99Ms,
      anonymousBytes: 2 ** 28,
      mappedBytes: 2 ** 29,
    }));
    return {
      name,
      samples: new Map(rows.map((row) => [row, row.stage === 'passes' ? samples : samples.slice(0, 1)])),
      pausesMs: new Map([[1000, times.map((time) => 100 * time)]]),
      bulkSeconds: new Map([['Defragment', 10 * cpuSeconds]]),
      tables: new Map([['p99, ms', new Map([['Slow disk', String(p99Ms)]])]]),
    };
  };
  const report = reportOf(resultsOf('Synod', [1, 9, 2, 4], 3, 7), resultsOf('etcd', [2, 9, 2, 1], 1.2, 9));
  const cellsOf = (title: string) =>
    report
      .split('\n')
      .map((line) => line.split(/ *\| */).slice(1, -1))
      .find(([first]) => first === title)!
      .slice(1);

  it('sums the later half of the passes as warm, and marks what the other system does better', () => {
    expect(cellsOf('Put')).to.deep.equal([
      '2,000 / 4,000',
      '**0.50**',
      '2.00',
      '**500 / 200**',
      '7.0 / 9.0',
      '256 / 256',
      '512 / 512',
    ]);
  });

  it('compares the busiest thread with the busiest member of the other system', () => {
    const table = report.split('\n\n').find((paragraph) => paragraph.includes('Busiest thread of Synod'));
    expect(table).to.match(/^\| Put +\| +50\.0 \| +100 \| +2\.0 \|$/m);
    expect(table).not.to.include('Put and get every 10 ms');
  });

  it('has no warm figure for a row that runs once', () => {
    expect(cellsOf('Put on a new cluster').slice(0, 3)).to.deep.equal(['6,000 / 3,000', '–', '2.00']);
  });

  it('has no rate where the client sets it', () => {
    expect(cellsOf('Put and get every 10 ms')).to.deep.equal([
      '–',
      '–',
      '–',
      '**500 / 200**',
      '7.0 / 9.0',
      '256 / 256',
      '512 / 512',
    ]);
  });

  it('has the median and the range of the pauses, and the times of bulk work', () => {
    expect(cellsOf('1,000 ms')).to.deep.equal(['**300 (100–900)**', '200 (100–900)']);
    expect(cellsOf('Defragment')).to.deep.equal(['30.0', '12.0', '**2.50**']);
  });

  it('has the figures of both systems in the table of a part', () => {
    expect(cellsOf('p99, ms')).to.deep.equal(['Synod', 'etcd']);
    expect(cellsOf('Slow disk')).to.deep.equal(['7', '9']);
  });

  for (const [own, other, shown] of [
    ['1,523 (6.33)', '900 (4.58)', '**1,523 (6.33)**'],
    ['6.9 / 70.0', '23.9 / 65.6', '**6.9 / 70.0**'],
    ['23.8', '5 % fail', '23.8'],
    ['5 % fail', '23.8', '**5 % fail**'],
    ['73.9 (48.6–109)', '–', '73.9 (48.6–109)'],
  ] as const)
    it(`shows ${own} beside ${other} as ${shown}`, () => {
      const withCell = (cell: string) => ({
        ...resultsOf('Synod', [1], 3, 7),
        tables: new Map([['Times', new Map([['Row', cell]])]]),
      });
      expect(
        reportOf(withCell(own), withCell(other))
          .split('\n')
          .at(-1)!
          .split(/ *\| */)[2],
      ).to.equal(shown);
    });

  it('keeps the time of one system if the other has failed', () => {
    const partial = reportOf(resultsOf('Synod', [1], 3, 7), {
      ...resultsOf('etcd', [1], 3, 7),
      bulkSeconds: new Map(),
    });
    expect(partial).to.match(/Defragment +\| +30.0 \| +– \| +– \|/);
  });

  it('replaces only the results of a page', () => {
    const page = (text: string) =>
      `a\n<!-- results: written by make bench -->\n\n${text}\n\n<!-- end of results -->\nb`;
    expect(withReport(page('old'), 'new')).to.equal(page('new'));
    expect(() => withReport('a', 'new')).to.throw('the page has no lines');
  });
});
