import { expect } from 'chai';
import { join } from 'node:path';
import { CallStats } from '../../../src/check/load/call-stats.js';
import type { StoreLoadResult } from '../../../src/check/versioned/load.js';
import { checkHistory, checkInThread, type CheckVerdict } from '../../../src/cli/check/verdict.js';
import { createCheckReport, formatCheckReport, writeCheckFiles } from '../../../src/cli/check/report.js';
import { createCheckPlan, type CheckFlags, type CheckPlan } from '../../../src/cli/check/plan.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { FakeClock } from '../../support/fake-clock.js';
import { ScriptedClient } from '../../support/history-entries.js';
import { runCommandLine } from '../fake-terminal.js';

const flags: CheckFlags = {
  endpoints: ['127.0.0.1:1'],
  timeout: 5000,
  logLevel: 'warn',
  clients: 16,
  duration: 30_000,
  rate: 500,
  prefix: 'check-',
};
const client = new ScriptedClient('1');
const history = [client.put('1.1;', 1, 2), client.append('1.2;', 3), client.get('1.1;', 4, 5)];

async function reportOn(
  verdict: CheckVerdict,
  plan?: CheckPlan,
  transactions?: StoreLoadResult,
): Promise<string> {
  const stats = new CallStats(new FakeClock());
  stats.onAnswer(2);
  return formatCheckReport(
    createCheckReport({
      plan: plan ?? (await createCheckPlan(flags)),
      verdict,
      stats,
      history,
      transactions,
      interrupted: false,
      pictureFile: null,
      historyFile: null,
      writeErrors: [],
    }),
  );
}

describe('The verdict of synod check', () => {
  it('is unknown beyond a limit, with a remedy', async () => {
    const verdict = checkHistory(history, { stepLimit: 0 });
    expect(verdict).to.include({ kind: 'unknown', limit: 'steps', key: 'k', keysJudged: 0 });
    expect(await reportOn(verdict)).to.match(
      /^unknown: no verdict within the limit on steps for key "k"; 0 of 64 keys are linearizable\nNo violation was found\. Use a shorter --duration, more --keys or a lower --rate\.\n/,
    );
    expect(await reportOn({ ...verdict, limit: 'time' } as CheckVerdict)).to.match(
      /^unknown: no verdict within 2m for key/,
    );
  });

  it('is violated if transactions and watches contradict each other', async () => {
    const transactions = { transactions: 8, changes: 20, violation: 'a rule: a reason', isComplete: true };
    const linearizable = checkHistory(history, {});
    expect(await reportOn(linearizable, undefined, transactions)).to.match(
      /^violated: the transactions and watches contradict each other\na rule: a reason\. Times are [^]*^transactions +8, and 20 changes watched$/m,
    );
    const unchecked = { ...transactions, violation: undefined, isComplete: false };
    expect(await reportOn(linearizable, undefined, unchecked)).to.match(
      /^unknown: [^]*^transactions +8, and 20 changes watched; not checked, because /m,
    );
  });

  it('is unknown if Ctrl-C stops the checker thread', async () => {
    expect(await checkInThread(history, undefined)).to.include({ kind: 'linearizable' });
    const interruption = new AbortController();
    interruption.abort();
    const interrupted = await checkInThread(history, interruption.signal);
    expect(interrupted).to.include({ kind: 'unknown', limit: 'interrupted' });
    expect(await reportOn(interrupted)).to.match(/^unknown: interrupted before the verdict\nNo violation/);
  });

  it('is reported even if files cannot be written', async () => {
    const directory = await temporaryDirectory();
    const plan = await createCheckPlan({ ...flags, history: join(directory.path, 'gone') });
    await directory.remove();
    const files = await writeCheckFiles(plan, history, checkHistory(history, {}));
    expect(files).to.deep.equal({
      pictureFile: null,
      historyFile: null,
      writeErrors: [`${plan.historyFile}: no such file or directory`],
    });
  });
});

describe('The flags of synod check', () => {
  it('default to one key per 1,000 requests, at least 64', async () => {
    const keyCount = async (changes: Partial<CheckFlags>) =>
      (await createCheckPlan({ ...flags, ...changes })).keyCount;
    expect(await keyCount({})).to.equal(64);
    expect(await keyCount({ duration: 600_000 })).to.equal(300);
    expect(await keyCount({ duration: 600_000, keys: 9 })).to.equal(9);
  });

  const longest = 4096 - '01234567/k9999'.length;
  const wrong: readonly (readonly [name: string, commandLine: readonly string[], pattern: RegExp])[] = [
    ['no clients', ['--clients', '0'], /'0' is invalid.*1 to 1000/],
    ['too many clients', ['--clients', '1001'], /'1001' is invalid.*1 to 1000/],
    ['a malformed duration', ['--duration', '30'], /'30' is invalid.*500ms, 5s or 1m/],
    ['no rate', ['--rate', '0'], /'0' is invalid.*1 to 100000/],
    ['no keys', ['--keys', '0'], /'0' is invalid.*1 to 10000/],
    ['a seed past 32 bits', ['--seed', '4294967296'], /'4294967296' is invalid.*0 to 4294967295/],
    [
      'a prefix that is too long',
      ['--prefix', 'x'.repeat(longest + 1)],
      /is 4083 bytes long; the limit is 4082/,
    ],
    ['no picture', ['--picture', ''], /'' is invalid.*path of a file/],
    [
      'too many requests',
      ['--duration', '60m', '--rate', '500'],
      /--duration 60m at --rate 500 would send 1800000 requests; the limit is 500000: use --duration 1000s or --rate 138/,
    ],
    [
      'a missing directory',
      ['--history', 'nowhere/of/all/file'],
      /--history nowhere\/of\/all\/file cannot be written \(nowhere\/of\/all: no such file or directory\)/,
    ],
    ['a file in place of a directory', ['--picture', '/dev/null/file'], /\/dev\/null is not a directory/],
    ['a directory as picture', ['--picture', '/tmp'], /--picture \/tmp cannot be .*it is a directory/],
    [
      '--view-service with --endpoints',
      ['--view-service', 'a:1', '--endpoints', 'b:1'],
      /'--view-service <address>' cannot be used with option '--endpoints/,
    ],
  ];
  for (const [name, commandLine, pattern] of wrong) {
    it(`are rejected with exit code 64: ${name}`, async () => {
      const { exitCode, stdout, stderr } = await runCommandLine(['check', ...commandLine]);
      expect([exitCode, stdout]).to.deep.equal([64, '']);
      expect(stderr)
        .to.match(/^synod: [^\n]+\n$/)
        .and.to.match(pattern);
    });
  }

  it('accept the longest prefix', async () => {
    const plan = await createCheckPlan({ ...flags, prefix: 'x'.repeat(longest), keys: 10_000 });
    expect(`${plan.keyPrefix}k9999`).to.have.length(4096);
  });
});
