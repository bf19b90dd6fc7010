import { expect } from 'chai';
import { SupervisedProcess, type ProcessExit, type ProcessRun } from '../../../src/cli/dev/supervisor.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

const killed: ProcessExit = { description: 'killed by SIGKILL', exitCode: undefined, reason: undefined };
const exited = (exitCode: number): ProcessExit => ({
  description: `exited with code ${exitCode}`,
  exitCode,
  reason: 'why',
});

/** A process run controlled by the test. */
class FakeRun implements ProcessRun {
  readonly listening: Promise<boolean>;
  readonly exited: Promise<ProcessExit>;
  readonly signals: string[] = [];
  readonly messages: unknown[] = [];
  listen!: () => void;
  exit!: (exit: ProcessExit) => void;

  constructor(readonly pid: number) {
    this.exited = new Promise((resolve) => (this.exit = resolve));
    this.listening = new Promise((resolve) => {
      this.listen = () => resolve(true);
      void this.exited.then(() => resolve(false));
    });
  }

  send(message: unknown): void {
    this.messages.push(message);
  }

  signal(signal: string): void {
    this.signals.push(signal);
  }
}

/** A supervised process with its runs and events. */
class Harness {
  readonly clock = new FakeClock();
  readonly runs: FakeRun[] = [];
  readonly events: string[] = [];
  isStopped = false;
  readonly process: SupervisedProcess;

  constructor({ mayRestart = true } = {}) {
    this.process = new SupervisedProcess({
      name: 'replica 2',
      address: 'a:1',
      mayRestart,
      clock: this.clock,
      start: () => {
        const run = new FakeRun(100 + this.runs.length);
        this.runs.push(run);
        return run;
      },
      onExit: ({ pid }, { description }, action) => {
        const wait = action.kind === 'restart' ? ` in ${action.delayMs}` : '';
        this.events.push(`${pid} ${description}: ${action.kind}${wait}`);
      },
      onRestarted: ({ pid }) => this.events.push(`${pid} restarted`),
    });
    void this.process.stopped.then(() => (this.isStopped = true));
  }

  get run(): FakeRun {
    return this.runs.at(-1)!;
  }

  /** Ends the current run after it has listened for `uptimeMs`. */
  async exit(exit: ProcessExit, uptimeMs: number): Promise<void> {
    this.run.listen();
    await turns();
    this.clock.advance(uptimeMs);
    this.run.exit(exit);
    await turns();
  }

  async pass(ms: number): Promise<void> {
    this.clock.advance(ms);
    await turns();
  }
}

describe('SupervisedProcess', () => {
  it('restarts after the delay, and reports once it listens', async () => {
    const harness = new Harness();
    await harness.exit(killed, 60_000);
    expect(harness.process.running).to.equal(false);
    await harness.pass(499);
    expect(harness.runs).to.have.length(1);
    await harness.pass(1);
    expect(harness.runs).to.have.length(2);
    expect(harness.process.running).to.equal(true);
    expect(harness.events).to.deep.equal(['100 killed by SIGKILL: restart in 500']);
    harness.run.listen();
    await turns();
    expect(harness.events.at(-1)).to.equal('101 restarted');
    expect(harness.isStopped).to.equal(false);
  });

  it('doubles the delay, and stops after the fifth early exit', async () => {
    const harness = new Harness();
    for (const delayMs of [500, 1000, 2000, 4000]) {
      await harness.exit(exited(70), 9999);
      expect(harness.events.at(-1)).to.match(new RegExp(`exited with code 70: restart in ${delayMs}$`));
      await harness.pass(delayMs);
    }
    await harness.exit(exited(70), 9999);
    expect(harness.events.at(-1)).to.equal('104 exited with code 70: too-many-exits');
    expect(harness.isStopped).to.equal(true);
    expect(harness.clock.waiting).to.equal(0);
  });

  it('measures the uptime from the last start', async () => {
    const harness = new Harness();
    for (let exits = 0; exits < 4; exits += 1) {
      await harness.exit(killed, 100);
      await harness.pass(10_000);
    }
    await harness.exit(killed, 30_000);
    expect(harness.events.at(-1)).to.equal('104 killed by SIGKILL: restart in 500');
  });

  for (const code of [74, 78]) {
    it(`does not restart after exit code ${code}`, async () => {
      const harness = new Harness();
      await harness.exit(exited(code), 60_000);
      expect(harness.events).to.deep.equal([`100 exited with code ${code}: permanent-failure`]);
      expect(harness.isStopped).to.equal(true);
    });
  }

  it('does not restart if mayRestart is false', async () => {
    const harness = new Harness({ mayRestart: false });
    await harness.exit(killed, 60_000);
    expect(harness.events).to.deep.equal(['100 killed by SIGKILL: state-lost']);
    expect(harness.isStopped).to.equal(true);
  });

  it('reports only the start failure if the first run never listens', async () => {
    const harness = new Harness();
    harness.run.exit(exited(69));
    expect(await harness.process.startFailure).to.deep.equal(exited(69));
    await turns();
    expect(harness.events).to.deep.equal([]);
    expect(harness.isStopped).to.equal(true);
  });

  it('reports a storage failure of the first run as an exit, not as a start failure', async () => {
    const harness = new Harness();
    harness.run.exit(exited(74));
    expect(await harness.process.startFailure).to.equal(undefined);
    await turns();
    expect(harness.events).to.deep.equal(['100 exited with code 74: permanent-failure']);
  });

  it('restarts again if a restart fails before it listens', async () => {
    const harness = new Harness();
    await harness.exit(killed, 60_000);
    await harness.pass(500);
    harness.run.exit(exited(69));
    await turns();
    expect(harness.events.at(-1)).to.equal('101 exited with code 69: restart in 1000');
  });

  it('reports no exit after stop', async () => {
    const harness = new Harness();
    harness.process.stop('SIGTERM');
    expect(harness.run.signals).to.deep.equal(['SIGTERM']);
    await harness.exit(exited(0), 100);
    expect(harness.events).to.deep.equal([]);
    expect(harness.isStopped).to.equal(true);
  });

  it('does not restart if stopped during the delay', async () => {
    const harness = new Harness();
    await harness.exit(killed, 100);
    harness.process.stop('SIGTERM');
    await turns();
    expect(harness.isStopped).to.equal(true);
    await harness.pass(60_000);
    expect(harness.runs).to.have.length(1);
    expect(harness.run.signals).to.deep.equal([]);
  });
});

describe('A process that is killed on request', () => {
  it('stays down until it is resumed, however often, and keeps its cut links', async () => {
    const harness = new Harness();
    const cuts = { kind: 'cut-links' as const, peers: [3] };
    harness.process.configure(cuts);
    for (let runs = 1; runs < 8; runs += 1) {
      harness.process.kill();
      await harness.exit(killed, 0);
      harness.clock.advance(60_000);
      await turns();
      expect([harness.process.state, harness.runs.length]).to.deep.equal(['killed', runs]);
      harness.process.resume();
      await turns();
      expect(harness.run.messages).to.deep.equal([cuts]);
    }
  });

  it('does not start again when it is stopped, or without its state', async () => {
    for (const mayRestart of [true, false]) {
      const harness = new Harness({ mayRestart });
      harness.process.kill();
      await harness.exit(killed, 0);
      if (mayRestart) harness.process.stop('SIGTERM');
      harness.process.resume();
      await turns();
      expect([harness.process.state, harness.runs.length]).to.deep.equal(['ended', 1]);
    }
  });
});
