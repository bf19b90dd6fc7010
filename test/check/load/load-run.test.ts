import { expect } from 'chai';
import { checkLinearizable } from '../../../src/check/linearizable/linearizable.js';
import { LoadRun, type LoadRunOptions } from '../../../src/check/load/load-run.js';
import { ClerkError } from '../../../src/client/errors.js';
import type { CallLimits } from '../../../src/client/calls/retry-loop.js';
import type { WriteOperation } from '../../../src/state/operation.js';
import { Store } from '../../../src/state/upgrade/store.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { randomFor, seed } from '../../correctness/scenarios/report.js';
import { FakeClock } from '../../support/fake-clock.js';

const gaveUp = (outcome: 'unknown' | 'not-executed', kind: 'timed-out' | 'aborted' = 'timed-out') =>
  new ClerkError({ kind, message: 'timed out', outcome, failures: [] });

/** A clerk of an in-process store with a simulated latency. */
class StoreClerk {
  inFlight = 0;
  maxInFlight = 0;
  readonly keysRead: string[] = [];
  /** Error that ends a call instead of an answer. */
  fail: (kind: 'get' | WriteOperation['kind']) => ClerkError | undefined = () => undefined;

  constructor(
    private readonly store: Store,
    private readonly clock: FakeClock,
    private readonly latencyMs: number,
  ) {}

  find(key: string, limits: CallLimits): Promise<string | undefined> {
    this.keysRead.push(key);
    return this.#call('get', limits, () => {
      const result = this.store.get({ kind: 'get', key });
      return result.kind === 'get' && result.found ? result.value : undefined;
    });
  }

  async put(key: string, value: string, limits: CallLimits): Promise<void> {
    await this.#write({ kind: 'put', key, value }, limits);
  }

  async append(key: string, value: string, limits: CallLimits): Promise<void> {
    await this.#write({ kind: 'append', key, value }, limits);
  }

  putHash(key: string, value: string, limits: CallLimits): Promise<string> {
    return this.#write({ kind: 'put-hash', key, value }, limits);
  }

  #write(operation: WriteOperation, limits: CallLimits): Promise<string> {
    return this.#call(operation.kind, limits, () => {
      const result = this.store.write(operation);
      return result.kind === 'put-hash' ? result.previousValue : '';
    });
  }

  async #call<Value>(
    kind: 'get' | WriteOperation['kind'],
    { signal }: CallLimits,
    run: () => Value,
  ): Promise<Value> {
    this.inFlight += 1;
    this.maxInFlight = Math.max(this.maxInFlight, this.inFlight);
    await this.clock.sleep(this.latencyMs / 2, signal);
    const failure = signal?.aborted ? gaveUp('unknown', 'aborted') : this.fail(kind);
    const value = failure === undefined ? run() : undefined;
    await this.clock.sleep(this.latencyMs / 2, signal);
    this.inFlight -= 1;
    if (failure !== undefined) throw failure;
    return value as Value;
  }
}

const silent = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
};

interface Harness {
  readonly run: LoadRun;
  readonly clock: FakeClock;
  readonly clerks: readonly StoreClerk[];
  readonly interruption: AbortController;
}

function harness(name: string, options: Partial<LoadRunOptions> = {}, latencyMs = 10): Harness {
  const [clock, store, interruption] = [new FakeClock(), new Store(), new AbortController()];
  const clerks = Array.from({ length: 8 }, () => new StoreClerk(store, clock, latencyMs));
  const seeds = randomFor(`live run ${name}`);
  const run = new LoadRun({
    clerks,
    ratePerSecond: 200,
    timeoutMs: 1000,
    keyPrefix: 'live/',
    keyCount: 16,
    newRandom: () => seededRandom(seeds.below(2 ** 32) | 0),
    clock,
    logger: silent,
    interrupted: interruption.signal,
    ...options,
  });
  return { run, clock, clerks, interruption };
}

async function finished(clock: FakeClock, running: Promise<void>, limitMs = 60_000): Promise<void> {
  let ended = false;
  const ending = running.finally(() => (ended = true));
  await clock.runUntil(() => ended, limitMs);
  await ending;
}

describe(`a load run (seed ${seed})`, () => {
  it('keeps to the rate, overlaps calls, and records a linearizable history', async () => {
    const { run, clock } = harness('rate');
    await finished(clock, run.run(10_000));
    const { history, stats } = run;
    expect(stats.answered).to.be.within(1900, 2020);
    expect(history).to.have.length(stats.answered);
    expect(clock.now()).to.be.within(9900, 10_020);
    expect(stats.longestPauseMs).to.be.below(100);
    expect(checkLinearizable(history).kind).to.equal('linearizable');
    const meeting = history.filter(({ calledAt }, index) => calledAt === history[index - 1]?.calledAt);
    expect(meeting.length).to.be.above(1000);
  });

  it('has one call in flight for each client, and up to eight for every fourth one', async () => {
    const { run, clock, clerks } = harness('depth', { ratePerSecond: 10_000 });
    await finished(clock, run.run(1000));
    expect(clerks.map(({ maxInFlight }) => maxInFlight)).to.deep.equal([1, 1, 1, 8, 1, 1, 1, 8]);
  });

  it('does not catch up after a period without answers', async () => {
    const { run, clock, clerks } = harness('stall', {}, 1);
    const stalled = () => clock.now() > 2000 && clock.now() < 8000;
    for (const clerk of clerks) {
      const find = clerk.find.bind(clerk);
      clerk.find = async (...call) => {
        if (stalled()) await clock.sleep(8000 - clock.now());
        return find(...call);
      };
    }
    await finished(clock, run.run(10_000));
    const late = run.history.filter(({ calledAt }) => calledAt >= 8000);
    expect(late.length).to.be.below(500);
    expect(run.stats.longestPauseMs).to.be.above(5000);
  });

  it('reads the key of a call with unknown outcome until a read is answered, and counts the outcomes', async () => {
    const { run, clock, clerks } = harness('unknown');
    for (const clerk of clerks) {
      clerk.fail = (kind) =>
        clock.now() > 1000 && clock.now() < 3000
          ? gaveUp('unknown')
          : kind === 'put' && clock.now() < 500
            ? gaveUp('not-executed')
            : undefined;
    }
    await finished(clock, run.run(5000));
    const { history, stats: tally } = run;
    const unknown = history.filter(({ end }) => end.kind === 'unknown');
    const lanes = 6 + 2 * 8;
    expect(unknown.length).to.equal(tally.unknown);
    expect(unknown.length).to.be.above(100);
    expect(unknown.filter(({ operation }) => operation.kind !== 'get').length).to.be.within(1, lanes);
    expect(tally.notExecuted).to.be.above(5);
    expect(tally.lastFailure).to.equal('get: timed out');
    expect(history.length).to.equal(tally.answered + tally.unknown);
    const writesLater = history.filter(
      ({ operation, calledAt }) => operation.kind !== 'get' && calledAt > 3200,
    );
    expect(writesLater.length).to.be.above(50);
  });

  it('stops immediately when interrupted; calls in flight have an unknown outcome', async () => {
    const { run, clock, interruption } = harness('interrupted', {}, 900);
    clock.timer(2000, () => interruption.abort());
    await finished(clock, run.run(10_000));
    expect(clock.now()).to.equal(2000);
    expect(run.stats.unknown).to.be.above(0);
    expect(run.stats.durationMs).to.equal(2000);
  });

  it('makes no call if interrupted before the start', async () => {
    const { run, clock, interruption } = harness('never');
    interruption.abort();
    await finished(clock, run.run(10_000));
    expect(run.history).to.deep.equal([]);
  });

  it('reads every key once at the end, within the timeout of one call', async () => {
    const { run, clock, clerks } = harness('end');
    await finished(clock, run.readAll());
    const keys = clerks.flatMap(({ keysRead }) => keysRead);
    expect(keys).to.have.length(16);
    expect(new Set(keys).size).to.equal(16);
    const slow = harness('slow end', { timeoutMs: 1000 }, 800);
    await finished(slow.clock, slow.run.readAll());
    expect(slow.run.history).to.have.length(16);
    const slower = harness('slower end', { timeoutMs: 1000 }, 1200);
    await finished(slower.clock, slower.run.readAll());
    expect(slower.run.history).to.have.length(8);
  });
});
