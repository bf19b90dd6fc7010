import { expect } from 'chai';
import { appendFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CommandFailure } from '../../../src/cli/errors.js';
import { readSourceRevision } from '../../../src/cli/sim/record.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { outcomeOf } from '../../sim/outcomes.js';
import type { CommandResult } from '../fake-terminal.js';
import { SimHarness } from './sim-harness.js';

const failed = { kind: 'failed', check: 'a check', message: 'it is so', atMs: 1 } as const;

describe('synod sim --record', () => {
  let directory: TemporaryDirectory;
  let record: string;
  beforeEach(async () => {
    directory = await temporaryDirectory();
    record = join(directory.path, 'parts.jsonl');
  });
  afterEach(() => directory.remove());

  async function ranSeeds(from: number, seeds: number, revision = { commit: 'c0ffee', isClean: true }) {
    const harness = new SimHarness();
    harness.revision = revision;
    const ran = await harness.run({ from, seeds, record });
    return { ...ran, seeds: harness.seeds };
  }

  const totals = (json = false): Promise<CommandResult> => new SimHarness().run({ totals: record, json });
  const recorded = async (): Promise<unknown[]> =>
    (await readFile(record, 'utf8'))
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as unknown);

  it('writes a line for every 1,000 seeds, and for the rest', async () => {
    await ranSeeds(1, 2300);
    const parts = await recorded();
    expect(parts.map((part) => (part as { from: number }).from)).to.deep.equal([1, 1001, 2001]);
    expect(parts[2]).to.deep.include({
      engine: 'paxos',
      seeds: 300,
      replicas: 3,
      operations: 208,
      commit: 'c0ffee',
      isClean: true,
    });
    expect(parts[2]).to.have.nested.property('totals.passed', 300);
  });

  it('skips recorded parts, and includes them in the totals', async () => {
    await ranSeeds(1, 1000);
    const { seeds, stdout } = await ranSeeds(1, 1200);
    expect(seeds).to.have.length(200);
    expect(stdout).to.match(/^paxos: 1200 seeds, 1200 passed, 0 failed$/m);
    expect((await ranSeeds(1, 1200)).seeds).to.deep.equal([]);
  });

  it('reports failures of recorded parts', async () => {
    const harness = new SimHarness();
    harness.simulate = (options) =>
      Promise.resolve(outcomeOf(options, options.seed === 8 ? { verdict: failed } : {}));
    expect((await harness.run({ seeds: 10, record })).exitCode).to.equal(4);
    const again = await ranSeeds(1, 10);
    expect([again.seeds, again.exitCode]).to.deep.equal([[], 4]);
    const { exitCode, stdout } = await totals();
    expect(exitCode).to.equal(4);
    expect(stdout).to.match(/^synod sim --engine paxos --seed 8 {2}# a check$/m);
  });

  it('keeps parts with several groups apart from those with one', async () => {
    await ranSeeds(1, 10);
    const harness = new SimHarness();
    harness.simulate = (options) =>
      Promise.resolve(outcomeOf(options, options.seed === 8 ? { verdict: failed } : {}));
    expect((await harness.run({ seeds: 10, groups: 3, record })).exitCode).to.equal(4);
    expect(await ranSeeds(1, 10)).to.deep.include({ seeds: [], exitCode: 0 });
    const { stdout } = await totals();
    expect(stdout.match(/^seeds .*/gm)).to.deep.equal(['seeds 1 to 10', 'seeds 1 to 10 with 3 groups']);
    expect(stdout).to.match(/^synod sim --engine paxos --seed 8 --groups 3 {2}# a check$/m);
  });

  it('does not reuse parts of another commit or of a changed working tree', async () => {
    await ranSeeds(1, 100, { commit: 'another', isClean: true });
    await ranSeeds(1, 100, { commit: 'c0ffee', isClean: false });
    expect((await ranSeeds(1, 100)).seeds).to.have.length(100);
    expect((await ranSeeds(1, 100, { commit: 'c0ffee', isClean: false })).seeds).to.have.length(100);
  });

  it('prints the totals of the last commit, and lists missing seeds', async () => {
    await ranSeeds(1, 100, { commit: 'another', isClean: true });
    await ranSeeds(301, 100);
    await ranSeeds(1, 100);
    await ranSeeds(101, 100);
    const { exitCode, stdout } = await totals();
    expect(exitCode).to.equal(0);
    expect(stdout).to.match(/^commit c0ffee; ignoring 1 parts of other commits$/m);
    expect(stdout).to.match(/^seeds 1 to 200, 301 to 400; missing: 201 to 300$/m);
    expect(stdout).to.match(/^paxos: 300 seeds, 300 passed, 0 failed$/m);
  });

  it('counts overlapping parts once', async () => {
    await ranSeeds(1, 100);
    await ranSeeds(51, 100);
    await ranSeeds(101, 100);
    const { stdout } = await totals(true);
    const { series } = JSON.parse(stdout) as { series: [{ stretches: unknown; report: { seeds: number } }] };
    expect(series[0].stretches).to.deep.equal([[1, 200]]);
    expect(series[0].report.seeds).to.equal(200);
  });

  it('ignores an incomplete line', async () => {
    await ranSeeds(1, 100);
    await appendFile(record, '{"engine":"paxos","fr');
    await ranSeeds(101, 100);
    expect((await totals()).stdout).to.match(/^seeds 1 to 200$/m);
  });

  it('does not record an interrupted part', async () => {
    const harness = new SimHarness();
    const { reply } = harness;
    harness.reply = (request) => {
      if (request.seed === 1500) harness.terminal.interrupt();
      return reply(request);
    };
    await harness.run({ seeds: 2000, record, jobs: 1 });
    expect(await recorded()).to.have.length(1);
  });

  it('rejects --totals for a file without results', async () => {
    const refused = await totals().catch((error: unknown) => error);
    expect(refused).to.be.instanceOf(CommandFailure);
    expect(refused)
      .to.have.property('message')
      .that.matches(/contains no results; record some with synod sim --seeds 1000 --record/);
  });

  it('records the commit of the checkout, or reports that there is none', async () => {
    const revision = await readSourceRevision().catch((error: unknown) => error);
    if (revision instanceof CommandFailure) {
      expect(revision.message).to.match(/not in a git checkout; omit the flag$/);
    } else
      expect(revision)
        .to.have.property('commit')
        .that.matches(/^[0-9a-f]{40}$/);
  });
});
