import { expect } from 'chai';
import { serverAddress } from '../../../src/engines/primary-backup/ids.js';
import {
  PrimaryBackupFaultModel,
  type ViewObservation,
} from '../../../src/sim/monitors/primary-backup-fault-model.js';

const pingTimeoutMs = 500;
const optional = (name = '-') => (name === '-' ? undefined : serverAddress(name));

/**
 * Parses a view: `2 a b` has the primary a and the backup b; `!` means acknowledged, `+` means that the backup is
 * ready.
 */
function viewFrom(text: string): ViewObservation {
  const [number, primary, backup] = text.split(' ');
  return {
    view: { viewNumber: Number(number), primary: optional(primary), backup: optional(backup) },
    isAcknowledged: text.includes('!'),
    isBackupReady: text.includes('+'),
  };
}

/** Drives the fault model with a given time and view. Processes are named after their server and a number. */
class Scenario {
  readonly faultModel = new PrimaryBackupFaultModel(pingTimeoutMs);
  #nowMs = 0;
  #view = viewFrom('0 - -');

  /** Changes the view. */
  view(text: string): this {
    this.#view = viewFrom(text);
    return this.update();
  }

  /** Sends pings of these processes. */
  ping(...processes: readonly string[]): this {
    for (const process of processes) {
      this.update();
      this.faultModel.onPing(serverAddress(process.charAt(0)), { process, atMs: this.#nowMs });
    }
    return this.update();
  }

  /** Advances the time while these processes ping every 100 ms. */
  pass(ms: number, ...processes: readonly string[]): this {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs;) {
      this.#nowMs += 100;
      this.ping(...processes);
    }
    return this;
  }

  passWithoutUpdate(ms: number): this {
    this.#nowMs += ms;
    return this;
  }

  end(process: string): this {
    this.faultModel.onProcessEnd(process);
    return this.update();
  }

  update(): this {
    this.faultModel.update(this.#view, this.#nowMs);
    return this;
  }

  get isReplicated(): boolean {
    return this.faultModel.isReplicated(this.#view, this.#nowMs);
  }

  get exceeded(): string | undefined {
    return this.faultModel.exceeded;
  }

  /** View 2 of a and b, which both hold the data, with c idle. */
  static replicated(): Scenario {
    return new Scenario()
      .ping('a1', 'b1', 'c1')
      .view('1 a - !')
      .view('2 a b !')
      .ping('a1', 'b1', 'c1')
      .view('2 a b !+');
  }
}

describe('the fault model of primary/backup', () => {
  it('reports full replication once two processes hold the data', () => {
    expect(Scenario.replicated().isReplicated).to.equal(true);
    expect(new Scenario().ping('a1', 'b1').view('2 a b !').isReplicated).to.equal(false);
    expect(Scenario.replicated().view('3 a c !').isReplicated).to.equal(false);
  });

  it('is kept if a new view is fully replicated between two failures', () => {
    const scenario = Scenario.replicated().end('a1').view('3 b c').ping('b1', 'c1').view('3 b c !+');
    expect(scenario.isReplicated).to.equal(true);
    expect(scenario.end('b1').exceeded).to.equal(undefined);
  });

  it('is exceeded if the second data holder fails before that, by a crash or by missing pings', () => {
    const exceeded = 'a1 exited, and then b1 exited in view 3';
    expect(Scenario.replicated().end('a1').view('3 b c').end('b1').exceeded).to.equal(exceeded);
    expect(Scenario.replicated().end('a1').view('3 b c !').ping('b1').end('b1').exceeded).to.equal(exceeded);
    expect(Scenario.replicated().end('a1').end('b1').exceeded).to.equal(
      'a1 exited, and then b1 exited in view 2',
    );
    expect(Scenario.replicated().end('a1').view('3 b c').pass(600, 'c1').exceeded).to.equal(
      'a1 exited, and then b1 stopped pinging in view 3',
    );
  });

  it('counts missing pings as a failure only after the ping timeout', () => {
    expect(Scenario.replicated().pass(500, 'a1').ping('b1').end('a1').exceeded).to.equal(undefined);
    expect(Scenario.replicated().pass(600, 'a1').end('a1').exceeded).to.equal(
      'b1 stopped pinging, and then a1 exited in view 2',
    );
    // Both timeouts passed before any update.
    expect(Scenario.replicated().pass(600, 'c1').ping('a1', 'b1').exceeded).to.be.a('string');
  });

  it('counts a server declared dead even if no update ran between its timeout and the new view', () => {
    // The view service ticks later than the last ping.
    expect(
      Scenario.replicated().pass(500, 'b1', 'c1').passWithoutUpdate(10).view('3 b c').end('b1').exceeded,
    ).to.equal('a1 stopped pinging, and then b1 exited in view 3');
  });

  it('ignores servers without data', () => {
    const scenario = Scenario.replicated()
      .end('c1')
      .end('a1')
      .view('3 b c')
      .ping('c2')
      .end('c2')
      .view('4 b a');
    expect(scenario.ping('a2').end('a2').exceeded).to.equal(undefined);
  });

  it('counts the process that holds the data, not its successor at the same address', () => {
    const scenario = Scenario.replicated().end('a1').ping('a2').view('3 b c').end('a2');
    expect(scenario.exceeded).to.equal(undefined);
    expect(Scenario.replicated().end('b1').ping('b2').isReplicated).to.equal(false);
  });

  it('ignores late pings of an ended process', () => {
    const scenario = Scenario.replicated()
      .end('b1')
      .ping('b2')
      .view('3 a c')
      .ping('a1', 'c1')
      .view('4 a b !');
    scenario.ping('a1', 'b2').view('4 a b !+');
    expect(scenario.isReplicated).to.equal(true);
    expect(scenario.ping('b1').isReplicated).to.equal(true);
    expect(scenario.end('a1').exceeded).to.equal(undefined);
  });
});
