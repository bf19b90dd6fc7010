import { appendFileSync } from 'node:fs';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { hangLimitMs, isExhaustive, seed } from '../../support/run-settings.js';
import type { FaultTally } from './fault-tally.js';

/** Result of one test, a line of the results file. */
export interface ScenarioResult {
  readonly title: string;
  readonly suite: string;
  readonly passed: boolean;
  readonly seconds: number;
  readonly seed: number;
}

/** A cluster that counts its RPCs and operations. */
export interface Observed {
  readonly peerCount: number;
  /** Number of RPCs that all peers have accepted. */
  readonly rpcCount: number;
  /** Number of operations that the test has started. */
  readonly operationCount: number;
  readonly faults?: { readonly tally: FaultTally };
}

/** Context of a running scenario. */
export interface Scenario {
  /** Random source of the test, determined by seed and title. */
  readonly random: Random;
  /** Includes the counts of `observed` from now on in the report. Returns `observed`. */
  readonly observe: <Subject extends Observed>(observed: Subject) => Subject;
}

export { isExhaustive, seed };

/** Returns the same random source for the same name and seed, so that a single test behaves as in its suite. */
export function randomFor(name: string): Random {
  let hash = seed | 0;
  for (const character of name) hash = Math.imul(hash ^ (character.codePointAt(0) ?? 0), 0x01000193);
  return seededRandom(hash);
}

/**
 * The limit of a lab scenario. It exceeds that of a single wait, whose error names the missing state. The long form has three times
 * the repetitions.
 */
export const timeoutMs = (isExhaustive ? 6 : 2) * hangLimitMs;

const secondsSince = (startMs: number): number => (performance.now() - startMs) / 1000;

/** Duration of the faults in a scenario: `fullMs` as in the labs, or a fifth of it. */
export const disturbedMs = (fullMs: number): number => (isExhaustive ? fullMs : fullMs / 5);

/** Number of repetitions: `full`, or a third of it. */
export const repetitions = (full: number): number => (isExhaustive ? full : Math.ceil(full / 3));

/** Returns all items in an exhaustive run, otherwise a random one. */
export const partOf = <Item>(name: string, all: readonly Item[]): readonly Item[] => {
  const chosen = randomFor(name).below(all.length);
  return isExhaustive ? all : all.filter((_item, index) => index === chosen);
};

/** Sums the counts of all observed clusters since `observe`. */
class Meter {
  readonly #starts = new Map<Observed, { readonly rpcs: number; readonly operations: number }>();

  observe<Subject extends Observed>(observed: Subject): Subject {
    this.#starts.set(observed, { rpcs: observed.rpcCount, operations: observed.operationCount });
    return observed;
  }

  read(): { readonly peers: number; readonly rpcs: number; readonly operations: number } {
    let [peers, rpcs, operations] = [0, 0, 0];
    for (const [observed, start] of this.#starts) {
      peers += observed.peerCount;
      rpcs += observed.rpcCount - start.rpcs;
      operations += observed.operationCount - start.operations;
    }
    return { peers, rpcs, operations };
  }

  /** @throws Error if a fault has hit no message */
  checkFaults(): void {
    for (const { faults } of this.#starts.keys()) {
      const hits = faults?.tally.check() ?? '';
      if (hits !== '') console.log(`  faults: ${hits}`);
    }
  }
}

const column = (value: number | string, width: number): string => String(value).padStart(width);

async function runScenario(title: string, body: (scenario: Scenario) => Promise<void>): Promise<void> {
  console.log(`Test: ${title} ...\n  seed ${seed}`);
  const startMs = performance.now();
  const meter = new Meter();
  await body({ random: randomFor(title), observe: (observed) => meter.observe(observed) });
  const seconds = secondsSince(startMs).toFixed(1);
  const { peers, rpcs, operations } = meter.read();
  if (rpcs === 0 || operations === 0) {
    throw new Error(`nothing was tested: ${rpcs} RPCs, ${operations} operations`);
  }
  meter.checkFaults();
  expectNoWarnings();
  const counts = `${column(peers, 2)} ${column(rpcs, 5)} ${column(operations, 4)}`;
  console.log(`  ... Passed --  ${column(seconds, 4)} ${counts}`);
}

function record(result: ScenarioResult): void {
  const path = process.env['SYNOD_SCENARIO_RESULTS'];
  if (path !== undefined && path !== '') appendFileSync(path, `${JSON.stringify(result)}\n`);
}

/** Warnings of Node.js, such as leaked listeners. */
const warnings: string[] = [];
process.on('warning', ({ name, message }) => warnings.push(`${name}: ${message}`));

function expectNoWarnings(): void {
  const [first] = warnings;
  warnings.length = 0;
  if (first !== undefined) throw new Error(`warning of Node.js: ${first}`);
}

/** Rejects after `timeoutMs`. The work itself continues. */
async function withTimeout(timeoutMs: number, work: Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const overdue = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`not finished after ${timeoutMs} ms`)), timeoutMs);
  });
  try {
    await Promise.race([work, overdue]);
  } finally {
    clearTimeout(timer);
  }
}

/** Extra time before the timeout of mocha, which covers only a blocked event loop and leaves no result record. */
const mochaSlackMs = 10_000;

/**
 * Declares a test that prints its title and seed, and after success its seconds, peers, RPCs and operations. A test without
 * any RPC or operation fails, as does one with a fault that has hit no message.
 */
export function scenario(
  suite: string,
  title: string,
  timeoutMs: number,
  body: (scenario: Scenario) => Promise<void>,
): void {
  it(title, async function () {
    this.timeout(timeoutMs + mochaSlackMs);
    const startMs = performance.now();
    let passed = false;
    try {
      await withTimeout(timeoutMs, runScenario(title, body));
      passed = true;
    } finally {
      record({ title, suite, passed, seconds: secondsSince(startMs), seed });
    }
  });
}
