import { expect } from 'chai';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { minSeedsForCoverage } from '../../../src/sim/coverage.js';
import { describeFault } from '../../../src/sim/faults/fault.js';
import { drawPlan } from '../../../src/sim/plan.js';
import type { Outcome, RunOptions } from '../../../src/sim/simulate.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { outcomeOf } from '../../sim/outcomes.js';
import { resultOf } from '../../sim/seed-results.js';
import { ScriptedClient } from '../../support/history-entries.js';
import { SimHarness } from './sim-harness.js';

const failedBy = (check: string): Pick<Outcome, 'verdict'> => ({
  verdict: { kind: 'failed', check, message: 'it is so', atMs: 1500 },
});

/** Simulates a failure if the given faults are enabled and there are enough operations. */
const failsWith =
  (seed: number, needed: readonly number[], minOperations = 1, outcome: Partial<Outcome> = {}) =>
  (options: RunOptions): Promise<Outcome> => {
    const { enabledFaults: happening } = drawPlan(options);
    const fails =
      options.seed === seed &&
      needed.every((number) => happening.includes(number)) &&
      (options.operations ?? 208) >= minOperations;
    return Promise.resolve(outcomeOf(options, fails ? { ...failedBy('a check'), ...outcome } : {}));
  };

const lines = (text: string): string[] => text.trimEnd().split('\n');

describe('synod sim with several seeds', () => {
  let harness: SimHarness;
  beforeEach(() => {
    harness = new SimHarness();
  });

  it('simulates each seed once, starting at --from', async () => {
    const { exitCode, stdout, stderr } = await harness.run({ seeds: 7, from: 40, jobs: 3 });
    expect([exitCode, stderr]).to.deep.equal([0, '']);
    expect(harness.seeds).to.deep.equal([40, 41, 42, 43, 44, 45, 46]);
    expect(harness.runners).to.equal(3);
    expect(lines(stdout)[0]).to.equal('paxos: 7 seeds, 7 passed, 0 failed');
    expect(stdout).to.match(/^ {2}operations finished +1470 {2}in 100\.0 % of the seeds$/m);
  });

  it('starts no more processes than there are seeds', async () => {
    await harness.run({ seeds: 2, jobs: 8 });
    expect(harness.runners).to.equal(2);
  });

  it('simulates every fiftieth seed twice', async () => {
    await harness.run({ seeds: 110, from: 7 });
    const repeated = harness.requests.filter(({ isRepeated }) => isRepeated);
    expect(repeated.map(({ seed }) => seed)).to.deep.equal([7, 57, 107]);
  });

  it('runs each engine in turn with --engine all', async () => {
    const { stdout } = await harness.run({ engine: 'all', seeds: 2 });
    const engines = harness.requests.map(({ engine }) => engine);
    expect(engines).to.deep.equal(
      ['paxos', 'omnipaxos', 'primary-backup'].flatMap((engine) => [engine, engine]),
    );
    expect(stdout).to.match(/^paxos: 2 seeds[^]*^omnipaxos: 2 seeds[^]*^primary-backup: 2 seeds/m);
  });

  it('prints the command line that reproduces a failure, and a minimal failing schedule', async () => {
    harness.simulate = failsWith(5, [2, 6], 60);
    const { exitCode, stdout } = await harness.run({ seeds: 8, replicas: 5 });
    expect(exitCode).to.equal(4);
    const replay = 'synod sim --engine paxos --seed 5 --replicas 5';
    const { faults } = drawPlan({ engine: 'paxos', seed: 5, replicas: 5 });
    const printed = lines(stdout);
    expect(printed[0]).to.equal(`${replay}  # a check: it is so (at 1.50 s)`);
    expect(printed[1]).to.equal(replay);
    expect(printed[2]).to.match(/^ {2}fails the same check with 2 faults and 60 operations \(\d+ runs\):$/);
    expect(printed.slice(3, 6)).to.deep.equal([
      `    2: ${describeFault(faults[2]!)}`,
      `    6: ${describeFault(faults[6]!)}`,
      `  ${replay} --operations 60 --faults 2,6`,
    ]);
    expect(stdout).to.contain('\npaxos: 8 seeds, 7 passed, 1 failed\n');
  });

  it('prints --faults none for a schedule without faults', async () => {
    harness.simulate = failsWith(1, []);
    const { stdout } = await harness.run({ seeds: 1, steps: 900 });
    expect(stdout).to.contain(
      '  synod sim --engine paxos --seed 1 --operations 1 --steps 900 --faults none\n',
    );
  });

  it('minimizes only towards failures of the same check', async () => {
    harness.simulate = (options) => {
      const isWhole = drawPlan(options).enabledFaults.length >= 10;
      return Promise.resolve(outcomeOf(options, failedBy(isWhole ? 'a check' : 'another check')));
    };
    const { stdout } = await harness.run({ seeds: 1 });
    expect(stdout).to.match(/fails the same check with 1\d faults/);
  });

  it('minimizes the schedules of the first three failures only', async () => {
    harness.simulate = (options) => Promise.resolve(outcomeOf(options, failedBy('a check')));
    const { stdout } = await harness.run({ seeds: 10 });
    expect(stdout.match(/# a check: it is so/g)).to.have.length(10);
    expect(stdout.match(/fails the same check/g)).to.have.length(3);
  });

  it('reports the first differing line of the trace of a nondeterministic seed, without minimizing', async () => {
    let runs = 0;
    harness.simulate = (options) => {
      runs += 1;
      options.onTraceLine?.(options.seed === 1 ? `run ${runs}` : 'a line');
      return Promise.resolve(outcomeOf(options, { traceHash: options.seed === 1 ? `${runs}` : 'same' }));
    };
    const { exitCode, stdout } = await harness.run({ seeds: 3 });
    expect(exitCode).to.equal(4);
    expect(lines(stdout)[0]).to.match(
      /^synod sim --engine paxos --seed 1 {2}# determinism: not deterministic: line 1 of the trace is "run \d" in one run and "run \d" in the other/,
    );
    expect(stdout).not.to.contain('fails the same check');
  });

  it('continues after a crashed worker, and prints the end of its standard error', async () => {
    const { reply } = harness;
    harness.reply = async (request) => {
      if (request.seed !== 2) return reply(request);
      const message = 'the process exited with code 1: TypeError: x';
      const verdict = { kind: 'failed', check: 'the process lives', message, atMs: 0 } as const;
      return {
        result: { ...resultOf({ verdict }), tally: {} },
        violation: null,
        stderr: 'the stack\nof it\n',
      };
    };
    const { exitCode, stdout } = await harness.run({ seeds: 4, jobs: 1 });
    expect(exitCode).to.equal(4);
    expect(stdout).to.contain('\npaxos: 4 seeds, 3 passed, 1 failed\n');
    expect(stdout).to.contain('  last output of the process:\n  the stack\n  of it\n');
    expect(stdout).to.contain('with 0 faults and 1 operation (');
  });

  it('exits with code 5 and lists the missing events if the coverage of many seeds is insufficient', async () => {
    harness.simulate = (options) => {
      const { tally, ...rest } = outcomeOf(options);
      return Promise.resolve({ ...rest, tally: { ...tally, 'torn writes': 0 } });
    };
    const { exitCode, stdout } = await harness.run({ seeds: minSeedsForCoverage });
    expect(exitCode).to.equal(5);
    expect(stdout).to.contain(
      'insufficient coverage:\n  torn writes: in 0.0 % of the seeds; expected at least 10 %\n',
    );
    expect((await new SimHarness().run({ seeds: minSeedsForCoverage, operations: 100 })).exitCode).to.equal(
      0,
    );
  });

  it('exits with code 5 if a run of any size has no faults', async () => {
    harness.simulate = (options) => Promise.resolve(outcomeOf(options, { tally: {} }));
    const { exitCode, stdout } = await harness.run({ seeds: 2 });
    expect(exitCode).to.equal(5);
    expect(stdout).to.contain('  faults: none in 2 seeds, so nothing was tested\n');
  });

  it('prints the totals so far after Ctrl-C', async () => {
    const { reply } = harness;
    harness.reply = (request) => {
      if (request.seed === 4) harness.terminal.interrupt();
      return reply(request);
    };
    const { exitCode, stdout, stderr } = await harness.run({ engine: 'all', jobs: 1 });
    expect(exitCode).to.equal(0);
    expect(lines(stdout)[0]).to.equal('paxos: 4 seeds, 4 passed, 0 failed');
    expect(stdout).not.to.contain('omnipaxos:');
    expect(stderr).to.equal('interrupted; the totals cover the seeds simulated so far\n');
  });

  it('prints one object with --json', async () => {
    harness.simulate = failsWith(2, [3]);
    const { exitCode, stdout, stderr } = await harness.run({ seeds: 3, json: true });
    expect([exitCode, stderr, harness.terminal.shown]).to.deep.equal([4, '', []]);
    const { interrupted, engines } = JSON.parse(stdout) as {
      interrupted: boolean;
      engines: [Record<string, unknown>];
    };
    expect(interrupted).to.equal(false);
    expect(engines).to.have.length(1);
    expect(engines[0]).to.deep.include({ engine: 'paxos', seeds: 3, passed: 2, missed: [] });
    expect(engines[0]).to.have.nested.property(
      'failures[0].shrunk.replay',
      'synod sim --engine paxos --seed 2 --operations 1 --faults 3',
    );
  });
});

describe('synod sim with --seed', () => {
  let harness: SimHarness;
  beforeEach(() => {
    harness = new SimHarness();
  });

  it('prints schedule, event counts, verdict and the trace hash of two runs', async () => {
    const { exitCode, stdout } = await harness.run({ seed: 9 });
    expect(exitCode).to.equal(0);
    expect(harness.requests).to.have.length(1);
    expect(harness.requests[0]).to.include({ seed: 9, isRepeated: true });
    const { faults } = drawPlan({ engine: 'paxos', seed: 9 });
    expect(lines(stdout)[0]).to.equal('synod sim --engine paxos --seed 9');
    for (const [number, fault] of faults.entries())
      expect(stdout).to.contain(`${number}: ${describeFault(fault)}\n`);
    expect(stdout).to.match(
      /^ {2}messages delivered: 3000$[^]*^passed$[^]*^trace ab, identical in two runs$/m,
    );
  });

  it('marks the faults that --faults skips', async () => {
    const { stdout } = await harness.run({ seed: 9, faults: [1] });
    const { length } = drawPlan({ engine: 'paxos', seed: 9 }).faults;
    expect(lines(stdout)[0]).to.equal('synod sim --engine paxos --seed 9 --faults 1');
    expect(stdout.match(/ \(skipped\)\n/g)).to.have.length(length - 1);
    expect(stdout).not.to.match(/^ +1: .*skipped/m);
  });

  it('prints the trace between schedule and verdict', async () => {
    harness.simulate = (options) => {
      options.onTraceLine?.('a line of the trace');
      return Promise.resolve(outcomeOf(options));
    };
    const { stdout } = await harness.run({ seed: 9, trace: true });
    expect(stdout.match(/^a line of the trace$/gm)).to.have.length(1);
  });

  it('explains and draws the violation of the minimal schedule', async () => {
    const directory = await temporaryDirectory();
    try {
      const [one, other] = [new ScriptedClient('1', 'the-key'), new ScriptedClient('2', 'the-key')];
      const history = [one.put('x', 1, 2), other.get('y', 3, 4)];
      harness.simulate = failsWith(9, [2], 1, { ...failedBy('linearizability'), history });
      const picture = join(directory.path, 'picture.html');
      const { exitCode, stdout } = await harness.run({ seed: 9, picture });
      expect(exitCode).to.equal(4);
      expect(stdout).to.match(/^failed: it is so$/m);
      expect(stdout).to.match(/^ {2}Client 2 called get on key "the-key" and received "y"/m);
      expect(stdout).to.contain(`  diagram of the violation written to ${picture}\n`);
      expect(await readFile(picture, 'utf8')).to.contain('the-key');
      expect(harness.requests.at(-1)).to.deep.include({ onlyFaults: [2], operations: 1, isExplained: true });
    } finally {
      await directory.remove();
    }
  });

  it('prints no verdict after Ctrl-C', async () => {
    harness.reply = () => {
      harness.terminal.interrupt();
      return Promise.resolve(undefined);
    };
    const { exitCode, stderr } = await harness.run({ seed: 9 });
    expect([exitCode, stderr]).to.deep.equal([0, 'interrupted; no verdict\n']);
  });

  it('prints a dead end as a success', async () => {
    harness.simulate = (options) =>
      Promise.resolve(outcomeOf(options, { verdict: { kind: 'dead-end', message: 'all is lost' } }));
    const { exitCode, stdout } = await harness.run({ seed: 9, engine: 'primary-backup' });
    expect(exitCode).to.equal(0);
    expect(stdout).to.match(/^dead-end: all is lost$/m);
  });

  it('prints one object with --json', async () => {
    const { stdout } = await harness.run({ seed: 9, json: true, faults: [0] });
    const report = JSON.parse(stdout) as Record<string, unknown>;
    expect(report).to.include({
      engine: 'paxos',
      seed: 9,
      verdict: 'passed',
      traceHash: 'ab',
      failure: null,
    });
    expect(report).to.have.nested.property('faults[0].happens', true);
    expect(report).to.have.nested.property('faults[1].happens', false);
  });
});
