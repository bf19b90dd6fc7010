import { expect } from 'chai';
import { leaderLoad } from '../../bench/plan.js';
import { withResults } from '../../bench/report/page.js';
import { ratioOf } from '../../bench/report/rates.js';
import { tablesOf, toText } from '../../bench/report/tables.js';
import { Results } from '../../bench/results.js';
import { median, percentile, summarize } from '../../bench/statistics.js';
import { results, sample, systemResults } from './support.js';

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

  it('pair the samples of the same round for the range of a ratio', () => {
    expect(ratioOf([10, 40, 30].map(sample), [20, 20, 10].map(sample))).to.deep.equal({
      median: 1.5,
      lowest: 0.5,
      highest: 3,
    });
  });
});

const withFailures: Results = {
  ...results,
  systems: [
    {
      ...systemResults('synod', 'omnipaxos', 1, 1),
      series: [{ load: leaderLoad('put', 1), samples: [{ ...sample(100), failed: 7 }] }],
    },
  ],
};

describe('report', () => {
  it('survives being stored as JSON', () => {
    expect(Results.parse(JSON.parse(JSON.stringify(results)))).to.deep.equal(results);
  });

  const cellsOf = (from: Results, title: string, load: string) =>
    tablesOf(from)
      .find((table) => table.title.startsWith(title))
      ?.rows.find(([name]) => name === load)
      ?.slice(1);

  it('shows medians, ranges and ratios to the faster etcd', () => {
    expect(cellsOf(results, 'Requests', 'put, 256 in flight')?.[0]).to.equal('15,000 (13,500–16,500)');
    expect(cellsOf(results, 'Ratio to the faster etcd', 'put, 256 in flight')).to.deep.equal([
      '1.50',
      '1.20',
    ]);
  });

  it('compares with a baseline only if there is one', () => {
    expect(cellsOf(results, 'Ratio to the baseline', 'put, 1 in flight')).to.equal(undefined);
    const systems = [...results.systems, systemResults('synod', 'omnipaxos (baseline)', 5000, 0)];
    expect(cellsOf({ ...results, systems }, 'Ratio to the baseline', 'put, 1 in flight')).to.deep.equal([
      '3.00',
    ]);
  });

  it('lists failed requests only if there are any', () => {
    expect(cellsOf(results, 'Failed', 'put, 1 in flight')).to.equal(undefined);
    expect(cellsOf(withFailures, 'Failed', 'put, 1 in flight')).to.deep.equal(['7']);
  });

  it('has as many cells in each row as in the head', () => {
    for (const { title, head, rows } of tablesOf(results)) {
      for (const row of rows) expect(row, title).to.have.length(head.length);
    }
  });

  it('aligns the columns of a terminal', () => {
    const table = {
      title: 'T',
      head: ['', 'a'],
      rows: [
        ['put', '1,000'],
        ['get', '2'],
      ],
    };
    expect(toText(table)).to.equal('T\n         a\nput  1,000\nget      2');
  });
});

describe('performance page', () => {
  const empty = '<!-- results: written by make bench -->\n<!-- end of results -->';
  const rowsIn = (page: string) =>
    page
      .split('\n')
      .filter((line) => line.startsWith('|'))
      .slice(2);

  it('compares the etcd API with the pinned etcd in rows of both kinds, and marks the losses', () => {
    const page = withResults(empty, results);
    expect(rowsIn(page))
      .to.have.length(26)
      .and.include.members([
        '| update, 4 KiB, 64 clients | 8,000 / 16,000 | **0.50** | 12.5 / 12.5 | 150 / 150 |',
        '| 200 watchers of one key | – | – | 12.5 / 12.5 | 150 / 150 |',
        '| one key: put, 16 KiB, 256 in flight | 12,000 / 8,000 | 1.50 | 12.5 / 12.5 | 150 / 150 |',
      ]);
    expect(page).to.include('slower in 15 of the 21 rows').and.include('No request failed.');
    expect(page).to.include('300 ms with Synod and 1,500 ms with etcd');
  });

  it('reports failed requests, and shows no ratio without etcd', () => {
    const page = withResults(empty, withFailures);
    expect(rowsIn(page)).to.deep.equal([
      '| one key: put, 256 B, 1 in flight | 100 / – | – | 12.5 / – | 150 / – |',
    ]);
    expect(page).to.include('7 with Synod and 0 with etcd');
  });

  it('replaces earlier results in a page, and nothing else', () => {
    const page = 'before\n<!-- results: written by make bench -->\nold\n<!-- end of results -->\nafter\n';
    const once = withResults(page, results);
    expect(once)
      .to.match(/^before\n<!-- results/)
      .and.match(/<!-- end of results -->\nafter\n$/);
    expect(once).to.include('etcd 3.7.4').and.not.include('\nold\n');
    expect(withResults(once, results)).to.equal(once);
    expect(() => withResults('no place', results)).to.throw('the page has no lines');
  });
});
