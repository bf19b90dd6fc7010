import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { limits, loadPrefix, type Contents } from '../contents.js';
import type { AnyClerk, Software } from '../software.js';

/** Appends numbers to a key, and reads after each that all were executed once and in order. */
class Counter {
  count = 0;
  value = '';
  isStopped = false;

  constructor(
    readonly clerk: AnyClerk,
    readonly key: string,
  ) {}

  async run(): Promise<void> {
    for (; !this.isStopped; this.count += 1) {
      await this.clerk.append(this.key, `${this.count},`, limits);
      this.value += `${this.count},`;
      expect(await this.clerk.get(this.key, limits)).to.equal(this.value);
      await sleep(50);
    }
  }
}

/**
 * Runs `disturb` under the load of one clerk of `software` for each endpoint, and adds their keys to the contents. No call may fail.
 * `disturb` gets a function that waits until every clerk has completed further writes.
 */
export async function whileCounting(
  endpoints: readonly string[],
  software: Software,
  contents: Contents,
  disturb: (untilAllAdvance: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const counters: Counter[] = [];
  for (const at of endpoints.keys()) {
    const clerk = await software.clerk([...endpoints.slice(at), ...endpoints.slice(0, at)]);
    counters.push(new Counter(clerk, `${loadPrefix}${at}`));
  }
  const untilAllAdvance = async () => {
    const goals = counters.map((counter) => ({ counter, count: counter.count + 3 }));
    await until(
      'every clerk completes writes',
      hangLimitMs,
      () => goals.every(({ counter, count }) => counter.count > count) || undefined,
    );
  };
  const disturbAndStop = async () => {
    await untilAllAdvance();
    await disturb(untilAllAdvance);
    await untilAllAdvance();
    for (const counter of counters) counter.isStopped = true;
  };
  try {
    await Promise.all([disturbAndStop(), ...counters.map((counter) => counter.run())]);
  } finally {
    await Promise.all(counters.map(({ clerk }) => clerk.close()));
  }
  for (const { key, value } of counters) contents.values[key] = value;
}
