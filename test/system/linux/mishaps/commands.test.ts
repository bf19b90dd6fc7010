/** Exit code 0 means that the work is whole, nothing good is destroyed, and nothing half made is later taken for whole. */
import { expect } from 'chai';
import { once } from 'node:events';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { synodProgram } from '../../../../src/cli/program.js';
import { leafCommands, pathOf } from '../../../cli/command-tree.js';
import { FakeTerminal } from '../../../cli/fake-terminal.js';
import { commandPath } from '../../processes/command.js';
import { randomFor } from '../../../correctness/scenarios/report.js';
import {
  runningProcesses,
  stopProcesses,
  TestProcess,
  type ExitedProcess,
} from '../../../support/process.js';
import { seedsOfRun } from '../../../support/exhaustive.js';
import { hangLimitMs, isExhaustive } from '../../../support/run-settings.js';
import { fill } from '../fill.js';
import { run } from '../run.js';
import { rows, type Row } from './table.js';
import { startWorld, type World } from './world.js';

let world: World;
let variables: { OUT: string; LEASE: string };

async function prepare({ before, copies }: Row): Promise<void> {
  if (copies) cpSync(world.wordsOf(copies)[0]!, join(variables.OUT, 'data'), { recursive: true });
  if (before) variables.LEASE = /"id":"(\w+)"/.exec(await world.synod(before, variables))?.[1] ?? '';
}

/** @param wrapper a program that runs the command */
function start(
  { line, input = '', environment }: Row,
  wrapper: readonly string[] = [],
  own = {},
): TestProcess {
  const words = [...wrapper, process.execPath, commandPath, ...world.wordsOf(line, { ...variables, ...own })];
  // strace counts the calls of each thread.
  const command = new TestProcess(
    words,
    { UV_THREADPOOL_SIZE: '1', ...environment },
    { directory: variables.OUT },
  );
  command.input(input);
  return command;
}

const shell = (script: string): string[] => ['bash', '--norc', '-o', 'pipefail', '-c', script, '-'];

/** Runs a command, and disturbs some of its system calls. */
async function injected(row: Row, calls: string, fault: string, path?: string): Promise<ExitedProcess> {
  const log = join(world.newFolder(), 'calls');
  const only = path === undefined ? [] : ['-P', ...world.wordsOf(path)];
  const result = await start(row, [
    'strace',
    '-Df',
    '-o',
    log,
    ...only,
    `-etrace=${calls}`,
    `-einject=${calls}:${fault}`,
  ]).exited;
  expect(readFileSync(log, 'utf8'), 'the mishap has happened').to.match(/INJECTED|SIG(TERM|HUP|KILL)/);
  return result;
}

/** The result is as the exit codes say, and a second run completes what has failed. */
async function expectTruth(row: Row, ...results: ExitedProcess[]): Promise<void> {
  const { isWhole } = row;
  for (const { stdout, stderr } of results)
    expect(stdout + stderr).not.to.match(/internal error|Unknown system error/);
  const hasSucceeded = results.some(({ exit }) => exit === 0);
  const wasWhole = (await isWhole?.(world, variables.OUT)) ?? false;
  if (hasSucceeded) expect(wasWhole, 'the work is whole after exit code 0').to.equal(true);
  const replacesFiles = (row.before ?? row.copies) !== undefined;
  if (isWhole === undefined || hasSucceeded || (wasWhole && !replacesFiles)) return;
  await world.synod(row.line, variables);
  expect(await isWhole(world, variables.OUT), 'the second run is whole').to.equal(true);
}

async function onFullDisk<Result>(row: Row, freeBytes: number, work: () => Promise<Result>): Promise<Result> {
  run('mount', '-t', 'tmpfs', '-o', 'size=64m', 'tmpfs', variables.OUT);
  mounts.push(variables.OUT);
  await prepare(row);
  const filler = join(variables.OUT, 'filler');
  truncateSync(filler, fill(filler) - freeBytes);
  const result = await work();
  rmSync(filler);
  run('mount', '-o', 'remount,size=512m', variables.OUT);
  return result;
}

const mounts: string[] = [];
const signals = ['SIGTERM', 'SIGHUP', 'SIGKILL'] as const;

type Mishap = readonly [title: string, meet: () => Promise<void>];

function* ofOutput(row: Row): Generator<Mishap> {
  if (row.noOutput !== undefined) return;
  yield [
    'a full output',
    async () => {
      const { exit, stderr } = await start(row, shell('exec "$@" > /dev/full')).exited;
      expect(exit, stderr).to.equal(74);
      expect(stderr).to.include('standard output is incomplete: no space left');
    },
  ];
  yield [
    'a closed output',
    async () => {
      const { exit, stderr } = await start(row, shell('exec > >(:); wait $!; exec "$@"')).exited;
      expect(exit, stderr).to.equal(row.closed ?? 0);
      expect(stderr).not.to.include('synod: ');
    },
  ];
}

function* ofSignals(row: Row): Generator<Mishap> {
  const { line, runs, reads, stopped = 143 } = row;
  if (runs)
    yield [
      'SIGTERM, with a full output',
      async () => {
        const command = start(row, shell(line.startsWith('sim') ? 'exec "$@"' : 'exec "$@" > /dev/full'));
        await command.printed('stderr', runs);
        await command.stop('SIGTERM');
        expect(command.exit, command.stderr).to.equal(0);
      },
    ];
  if (line.includes('@'))
    yield [
      'SIGTERM before the response',
      async () => {
        const silent = createServer((socket) => socket.on('error', () => undefined).resume());
        await once(silent.listen(0, '127.0.0.1').unref(), 'listening');
        const command = start(row, [], { LIVE: `127.0.0.1:${(silent.address() as AddressInfo).port}` });
        await Promise.race([once(silent, 'connection'), command.exited]);
        await command.stop('SIGTERM').finally(() => silent.close());
        expect(command.exit, command.output).to.equal(stopped);
      },
    ];
  for (const signal of reads ? signals : [])
    yield [
      `${signal} while it reads`,
      async () => {
        const result = await injected(row, 'pread64', `signal=${signal}:when=${row.readCount ?? 2}`, reads);
        expect(result.exit, result.stderr).to.equal(signal === 'SIGTERM' ? stopped : signal);
        await expectTruth(row, result);
      },
    ];
}

function* ofFiles(row: Row): Generator<Mishap> {
  if (row.isWhole === undefined) return;
  for (const fault of [...signals.map((signal) => `signal=${signal}`), 'error=EDQUOT']) {
    const count = 1 + randomFor(row.line + fault).below(row.syncs ?? 1);
    yield [
      `${fault} at sync ${count}`,
      async () => expectTruth(row, await injected(row, 'fsync', `${fault}:when=${count}`)),
    ];
  }
  yield [
    'a full disk',
    async () => {
      const result = await onFullDisk(
        row,
        row.line.startsWith('certs') ? 4096 : 2 ** 20,
        () => start(row).exited,
      );
      await expectTruth(row, result);
      expect(result.exit, result.stderr).to.equal(74);
    },
  ];
  yield [
    'two runs at once',
    async () => {
      // Slow syncs make the runs overlap.
      const slowly = [
        'strace',
        '-Df',
        '-o/dev/null',
        '-etrace=fsync,fdatasync',
        '-einject=fsync,fdatasync:delay_exit=100ms',
      ];
      const results = await Promise.all([start(row, slowly).exited, start(row, slowly).exited]);
      expect(results.map(({ exit }) => exit)).to.include(0);
      await expectTruth(row, ...results);
    },
  ];
}

describe('a command that meets a mishap', function () {
  this.timeout(2 * hangLimitMs);
  before(async () => (world = await startWorld()));
  beforeEach(() => (variables = { OUT: world.newFolder(), LEASE: '' }));
  afterEach(async () => {
    for (const child of runningProcesses()) if (child !== world.replica) await child.stop();
    for (const mount of mounts.splice(0)) run('umount', '--lazy', mount);
    rmSync(variables.OUT, { recursive: true });
  });
  after(() => stopProcesses().then(() => world.remove()));

  const mishapsOf = (row: Row): Mishap[] => [...ofOutput(row), ...ofSignals(row), ...ofFiles(row)];

  it('has a row in the table, with at least one mishap', () => {
    const names = leafCommands(synodProgram(new FakeTerminal(), () => undefined)).map((one) =>
      pathOf(one).join(' '),
    );
    const covers = (row: Row, name: string) =>
      `${row.line} `.startsWith(`${name} `) && mishapsOf(row).length > 0;
    expect(names.filter((name) => !rows.some((row) => covers(row, name)))).to.deep.equal([]);
  });

  const cells = rows.flatMap((row) => mishapsOf(row).map(([title, meet]) => ({ row, title, meet })));
  const essential = cells.filter(({ row, title }) =>
    /^export|^etcdutl snapshot restore.*SIGKILL while/.test(row.line + title),
  );
  // The full form draws a quarter of the cells, and all with SYNOD_SEEDS=4. A new row must not change which of the others run.
  const drawCount = seedsOfRun(1, 1).length;
  const drawn = cells.filter(
    ({ row, title }) => randomFor(row.line + title).below(isExhaustive ? 4 : 26) < drawCount,
  );
  for (const { row, title, meet } of new Set([...drawn, ...essential]))
    it(`${row.line}: ${title}`, () => prepare(row).then(meet));

  it('snapshot save: a second run that is killed, while the first is about to finish', async () => {
    const row = rows.find(({ line }) => line === 'snapshot save $OUT/file @')!;
    const first = start(row, [
      'strace',
      '-Df',
      '-etrace=fdatasync',
      '-einject=fdatasync:signal=SIGSTOP:when=1',
    ]);
    await first.printed('stderr', /stopped by SIGSTOP/);
    const second = await injected(row, 'pwrite64', 'signal=SIGKILL:when=2');
    first.kill('SIGCONT');
    await expectTruth(row, await first.exited, second);
    expect(first.exit, first.stderr).to.equal(0);
    await world.synod('snapshot save $OUT/next @', variables);
    expect(readdirSync(variables.OUT)).to.deep.equal(['file', 'next']);
  });

  it('snapshot restore: a second run, after the old files were put back', async () => {
    const row = rows.find(({ line }) => line.startsWith('snapshot restore $IN/saved.synod'))!;
    await injected(row, 'pread64', 'signal=SIGKILL:when=2', row.reads);
    await prepare({ line: '', copies: '$IN/large' });
    expect((await start(row).exited).stderr).to.include('To use them, delete restore-incomplete');
    rmSync(join(variables.OUT, 'data/restore-incomplete'));
    expect(await row.isWhole!(world, variables.OUT)).to.equal(true);
  });

  it('watch notices a closed output at its only event', async () => {
    const row = { line: 'watch k/10000 --from-revision 2 @' };
    expect((await start(row, shell('exec > >(:); wait $!; exec "$@"')).exited).exit).to.equal(0);
  });

  const exporting = { line: 'export k/ @' };

  it('export: a disk that fills in the last line', async () => {
    // The disk has pages of 4 KiB, and these four lines are a little longer.
    const row = { line: 'export few/ @' };
    for (const index of [1, 2, 3, 4]) await world.synod(`put few/${index} ${'v'.repeat(1100)} @`);
    const { exit } = await onFullDisk(row, 4096, () => start(row, shell('exec "$@" > file')).exited);
    expect(exit).to.equal(74);
    expect(readFileSync(join(variables.OUT, 'file'), 'utf8')).to.match(/^(.*\n){3}\{$/);
  });

  it('export: a slow reader of a few megabytes, during a compaction', async () => {
    const script = '"$@" | { until [ -e compacted ]; do sleep 0.1; done; cat; }';
    const command = start({ line: `${exporting.line} --log-level debug` }, shell(script));
    await command.printed('stderr', /call-ended/);
    const { revision } = JSON.parse(await world.synod('txn $IN/txn.json @')) as { revision: number };
    await world.synod(`compact ${revision} @`);
    writeFileSync(join(variables.OUT, 'compacted'), '');
    const { exit, stdout } = await command.exited;
    expect([exit, stdout === world.exported]).to.deep.equal([0, true]);
  });

  it('export and list: more than their heap, for a slow reader', async () => {
    for (let index = 0; index < 80; index += 1) await world.synod(`put long/${index} ${'v'.repeat(1e6)} @`);
    const reader = '{ read -rn 1; sleep 3; echo reading >&2; tr -cd v | wc -c; }';
    for (const words of ['export', 'list --values']) {
      const row = { line: `${words} long/ --log-level debug @` };
      const { exit, stdout, stderr } = await start(
        row,
        shell(`NODE_OPTIONS=--max-old-space-size=64 "$@" | ${reader}`),
      ).exited;
      expect([exit, Math.floor(Number(stdout) / 1000)], stderr).to.deep.equal([0, 80_000]);
      expect(stderr).to.match(/^reading$[^]*call-ended/m);
    }
  });

  for (const row of [exporting, { line: 'list k/ --values @' }])
    it(`${row.line}: SIGTERM while its reader has stopped`, async () => {
      const script = 'exec > >(read -rn 1; kill -TERM $$; tail --pid=$$ -s 0.1 -f /dev/null); exec "$@"';
      expect((await start(row, shell(script)).exited).exit).to.equal(143);
    });

  it('lock: SIGHUP, after which its program does not go on without the lock', async () => {
    const program = 'trap "touch ended; exit 7" HUP; echo locked; for i in $(seq 100); do sleep 0.1; done';
    const command = start({ line: 'lock hangup @ --' }, shell(`exec "$@" sh -c '${program}'`));
    await command.printed('stdout', /locked/);
    await command.stop('SIGHUP');
    expect([command.exit, existsSync(join(variables.OUT, 'ended'))]).to.deep.equal([7, true]);
  });
});
