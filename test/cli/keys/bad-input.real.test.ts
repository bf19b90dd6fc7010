import { expect } from 'chai';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Clerk } from '../../../src/client/clerk.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { commandPath } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { FakeTerminal } from '../fake-terminal.js';

const line = (key: string, value: string): string => `${JSON.stringify({ key, value })}\n`;
/** Each line has 64 bytes, so every page of a pipe or a disk ends with one. */
const lines = (count: number): string =>
  Array.from({ length: count }, (_, index) => line(`n/${10_000 + index}`, 'v'.repeat(35))).join('');

describe('Input that is empty, cut or too large', () => {
  let cluster: LocalCluster;
  let clerk: Clerk;
  let directory: TemporaryDirectory;
  let file: string;
  const run = (words: readonly string[], input = '', target = cluster) =>
    runClient([...words, '--endpoints', target.endpoints.join()], new FakeTerminal(input));
  const script = (text: string) =>
    new TestProcess(
      ['bash', '--norc', '-c', text.replaceAll('synod', `${process.execPath} ${commandPath}`)],
      { SYNOD_ENDPOINTS: cluster.endpoints.join(), TMPDIR: directory.path },
      { directory: directory.path },
    ).exited;
  const count = () => clerk.count({ prefix: '' });
  const clear = () => clerk.delete({ from: '', to: '\0' });

  before(async () => {
    directory = await temporaryDirectory();
    file = join(directory.path, 'file');
    cluster = await startLocalCluster(1);
    clerk = new Clerk({ endpoints: cluster.endpoints, timeoutMs: hangLimitMs });
  });
  beforeEach(clear);
  after(async () => {
    await stopProcesses();
    await clerk.close();
    await cluster.close();
    await directory.remove();
  });

  describe('empty input', () => {
    for (const command of ['put config -', 'append config -', 'puthash config -', 'import -', 'shell'])
      it(`is refused by ${command}, unless a flag allows it`, async () => {
        await clerk.put('config', 'kept');
        for (const producer of ['true', 'echo']) {
          const { exit, stderr } = await script(`${producer} | synod ${command}`);
          expect([exit, await clerk.get('config')]).to.deep.equal([3, 'kept']);
          expect(stderr).to.include('--allow-empty-input');
        }
        expect((await script(`true | synod ${command} --allow-empty-input`)).exit).to.equal(0);
      });

    it('is refused in a file, but an empty list and an empty argument are accepted', async () => {
      writeFileSync(file, '\ufeff\r\n');
      expect((await run(['import', file])).exitCode).to.equal(3);
      expect(await run(['import', '-'], '[]')).to.include({ exitCode: 0, stdout: '0\n' });
      expect((await run(['put', 'config', ''])).exitCode).to.equal(0);
    });

    it('is refused from an editor that leaves only a line ending', async () => {
      await clerk.put('config', 'kept\n');
      const { exit } = await script(`EDITOR='sed -i s/kept//' synod edit config`);
      expect([exit, await clerk.get('config')]).to.deep.equal([3, 'kept\n']);
    });
  });

  describe('an export that is cut', () => {
    async function expectRefusal(): Promise<void> {
      expect(readFileSync(file).length, 'the export is cut').to.be.below(5000 * 64);
      await clear();
      const { exitCode, stderr } = await run(['import', file]);
      expect([exitCode, await count()], stderr).to.deep.equal([3, 0]);
    }
    beforeEach(async () => {
      expect(lines(1)).to.have.length(64);
      await run(['import', '-'], lines(5000));
    });

    for (const signal of ['HUP', 'TERM', 'KILL'])
      it(`by SIG${signal}, while its reader is slow, is refused`, async () => {
        // The reader takes one byte, and the rest after the end of the command.
        const reader = `read -r pid; dd bs=1 count=1; sleep 0.3; kill -${signal} $pid; tail --pid=$pid -s 0.05 -f /dev/null; cat`;
        await script(`sh -c 'echo $$; exec synod export' | { ${reader}; } > file`);
        await expectRefusal();
      });

    for (const kibibytes of [1, 100, 312])
      it(`by a file that cannot grow beyond ${kibibytes} KiB is refused`, async () => {
        expect((await script(`ulimit -f ${kibibytes}; synod export > file`)).exit).to.equal(74);
        await expectRefusal();
      });

    it('after any write is refused, with short and long entries', async () => {
      await clear();
      for (const length of [0, 4060, 4074, 4075, 9000, 1, 5000])
        await clerk.put(`k${await count()}`, 'é'.repeat(length / 2));
      const terminal = new FakeTerminal();
      const cuts: string[] = [];
      const out = terminal.out.bind(terminal);
      terminal.out = (text) => {
        cuts.push(terminal.stdout);
        out(text);
      };
      const { stdout } = await runClient(['export', '--endpoints', cluster.endpoints.join()], terminal);
      expect(cuts).to.have.length.above(4);
      for (const cut of cuts) expect((await run(['import', '-'], cut)).exitCode).to.equal(3);
      expect((await run(['import', '-'], stdout)).stdout).to.equal('7\n');
    });
  });

  describe('an entry above the limit of the cluster', () => {
    for (const [command, bytes] of [
      ['import file', 2e6],
      ['import file --leased-keys permanent', 3e6],
      ['import - < file', 13e6],
    ] as const)
      it(`is found before the first write: ${command}`, async () => {
        writeFileSync(file, lines(500) + line('large', 'x'.repeat(bytes)));
        const { exit, stderr } = await script(`synod ${command}`);
        expect([exit, await count()]).to.deep.equal([3, 0]);
        expect(stderr).to.match(/line 501 .* --max-request-bytes .*nothing was written/);
      });

    it('is judged by that limit to the byte', async () => {
      const small = await startLocalCluster(1, { maxRequestBytes: 2048, maxTxnOps: 8 });
      try {
        for (const flags of [[], ['--leased-keys', 'permanent']]) {
          const exitCodes = new Set<number>();
          for (let bytes = 2000; bytes < 2048; bytes += 1) {
            const entry = line('large', 'x'.repeat(bytes));
            writeFileSync(file, line('first', '1') + entry);
            const { exitCode, stderr } = await run(['import', file, ...flags], '', small);
            expect(exitCode, `${bytes}`).to.equal(
              (await run(['import', '-', ...flags], entry, small)).exitCode,
            );
            expect(stderr).to.match(/^$|nothing was written/);
            exitCodes.add(exitCode);
          }
          expect([...exitCodes]).to.deep.equal([0, 3]);
        }
        expect((await run(['import', '-'], lines(100), small)).stdout).to.equal('100\n');
      } finally {
        await small.close();
      }
    });
  });

  it('imports the rest of a file whose beginning a script has read', async () => {
    writeFileSync(file, `title\n${lines(3)}`);
    expect((await script('{ read -r title; synod import -; } < file')).stdout).to.equal('3\n');
  });

  describe('within a small heap', () => {
    // The end of the input only keeps a command without a limit from running for ever.
    const repeated = (start: string, text: string, separator = '') =>
      `{ printf '${start}'; yes '${text}' | ${separator ? 'cat' : "tr -d '\\n'"}; } | head -c 300000000`;
    const cases = [
      [
        'an endless value',
        `${repeated('{"key":"a","value":"', 'x'.repeat(99))} | synod import -`,
        /line 1 .* 16 MiB/,
      ],
      ['an endless list', `${repeated('{"key":[', '{},', '\n')} | synod import -`, /250000 values/],
      ['endless fields', `${repeated('{"key":[', `"${'x'.repeat(999)}",`, '\n')} | synod import -`, /16 MiB/],
      ['endless levels', `${repeated('', '[', '\n')} | synod import -`, /64 levels/],
      ['endless keys', `${repeated('{"kvs":[', '{"key":"YQ=="},')} | synod import -`, /--keys-only/],
      ['an endless command', `${repeated('put a ', 'x'.repeat(99))} | synod shell`, /line 1: .* 4 MiB/],
      ['a deep transaction', `yes [ | head -c 10000000 | synod txn -`, /64 levels/],
      ['a large transaction', 'truncate -s 600M large; synod txn large', /12 MiB/],
      ['a large draft', `EDITOR='truncate -s 600M' synod edit a`, /12 MiB.* --draft/],
    ] as const;
    for (const [name, command, problem] of cases)
      it(`refuses ${name}`, async () => {
        const { exit, stderr } = await script(`export NODE_OPTIONS=--max-old-space-size=200; ${command}`);
        expect(stderr).to.match(problem);
        expect([exit, await count()]).to.deep.equal([3, 0]);
      });
  });
});
