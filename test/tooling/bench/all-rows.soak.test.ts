import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rowNames, selectSeries } from '../../../bench/workloads.js';
import { inTurn } from '../../support/in-turn.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';

/** The parts of the benchmark take turns. SYNOD_SEEDS=6 runs all. */
const turns = 6;

/** The parts that print a table of their own. Bold marks a worse figure, and is removed before the comparison. */
const tables = [
  { name: 'quiet', row: /^\| (Idle|Five puts per second): [^|]+(\| +[\d,.]+ ){2}\|$/gm, count: 3 },
  { name: 'failover', row: /^\| [\d,]+ ms +(\| +[\d,.]+ \(\S+\) ){2}\|$/gm, count: 2 },
  { name: 'engine-failover', row: /^\|.*paxos` +\| +[\d,.]+ \(\S+\) \| +– \|$/gm, count: 4 },
  { name: 'sick-member', row: /^\|.*: (leader|follower) +(\| +([\d,.]+|\d+ % fail) ){2}\|$/gm, count: 10 },
  { name: 'volumes', row: /^\|.* MB\/s +(\| +[\d,.]+ \/ [\d,.]+ ){2}\|$/gm, count: 2 },
  { name: 'bulk', row: /^\| [A-Za-z ]+(\| +\d+\.\d+ ){2}\| +\d+\.\d\d \|$/gm, count: 4 },
  { name: 'command', row: /^\| [A-Z][^|]+(\| +[\d,.]+ \(\d+\.\d\d\) ){2}\|$/gm, count: 5 },
];

describe('the benchmark', () => {
  /** Returns the exit code and the page. */
  async function runSmall(
    flags: string[],
    onProgress: (text: string, pid: number) => void = () => undefined,
  ) {
    const directory = await temporaryDirectory();
    const page = join(directory.path, 'page.md');
    try {
      writeFileSync(page, '<!-- results: written by make bench -->\n<!-- end of results -->\n');
      const small = ['--scale', '0.05', '--seconds', '1', '--data-dir', directory.path, '--page', page];
      const child = spawn(process.execPath, ['build/bench/versus-etcd.js', ...small, ...flags], {
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      let progress = '';
      child.stderr.setEncoding('utf8').on('data', (text: string) => {
        progress += text;
        onProgress(text, child.pid!);
      });
      await once(child, 'close');
      expect(readdirSync(directory.path), progress).to.deep.equal(['page.md']);
      return { exitCode: child.exitCode, progress, text: readFileSync(page, 'utf8') };
    } finally {
      await directory.remove();
    }
  }

  /** Returns the page of a run that must succeed. */
  async function measure(names: readonly string[]): Promise<{ progress: string; text: string }> {
    const { exitCode, progress, text } = await runSmall(['--only', names.join()]);
    expect(exitCode, progress).to.equal(0);
    expect(text).not.to.match(/NaN|∞|Infinity|\b0\.0\b|Not finished/);
    return { progress, text };
  }

  for (const { rows } of inTurn(selectSeries(rowNames, 1), turns)) {
    const names = rows.map(({ name }) => name);
    it(`measures ${names.join(', ')} on Synod and etcd, and removes their data`, async () => {
      const { text } = await measure(names);
      expect(text.match(/^\|.*\d \/ \d/gm)).to.have.length(names.length);
      if (!names.includes('get-500k')) return;
      expect(text).to.match(/^\| Get, 500 kB +\|[^|]+(\| +\**\d+\.\d\d\** ){2}\|/m);
      expect(text).to.match(/^\| Get, 500 kB +(\| +\**[\d,.]+\** ){3}\|$/m);
    });
  }

  for (const { name, row, count } of inTurn(tables, turns))
    it(`measures ${name}, and removes the data`, async () => {
      const { progress, text } = await measure([name]);
      const rows = text.replaceAll('**', '').match(row) ?? [];
      expect(rows, text).to.have.length(progress.includes('volumes: left out') ? 0 : count);
    });

  it('keeps the earlier rows, and runs the later parts, if a member dies', async () => {
    const { exitCode, text } = await runSmall(['--baseline', '.', '--only', 'put,failover'], (line, pid) => {
      if (!line.includes('put-cold: ')) return;
      const [member] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ');
      process.kill(Number(member), 'SIGKILL');
    });
    expect(exitCode).to.equal(1);
    expect(text).to.include('| Put on a new cluster').and.include('writes pause');
    expect(text).to.include('Not finished: `--only put-cold,put`');
  });
});
