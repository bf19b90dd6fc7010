/**
 * Measures how long a hung member delays the calls and the watch of each client. It needs `make clients`, and SYNOD_CLIENTS selects languages.
 *
 *     hung-member.js [RUNS]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../src/client/index.js';
import type { Application } from '../test/external/interop/suite/application.js';
import { Site } from '../test/external/interop/suite/site.js';
import { passwordOf } from '../test/support/users.js';
import { summarize } from './statistics.js';

const settlingMs = 3000;
const hangMs = 8000;
const tickMs = 50;

/** For each client, role and kind of delay, the longest delay of each run. */
const delaysMs = new Map<string, number[]>();

/** The longest call of one application, and the longest time without an event. */
class Delays {
  callMs = 0;
  watchMs = 0;
  #lastEventMs = performance.now();

  constructor(readonly application: Application) {
    application.onCall = (elapsedMs) => (this.callMs = Math.max(this.callMs, elapsedMs));
    application.onEvent = () => this.#endPause();
  }

  /** Counts the current pause, and no later one. */
  stopWatching(): void {
    this.#endPause();
    this.application.onEvent = () => undefined;
  }

  #endPause(): void {
    this.watchMs = Math.max(this.watchMs, performance.now() - this.#lastEventMs);
    this.#lastEventMs = performance.now();
  }
}

function record(name: string, delayMs: number): void {
  delaysMs.set(name, [...(delaysMs.get(name) ?? []), delayMs]);
}

async function measure(site: Site, role: 'leader' | 'follower'): Promise<void> {
  const store = await site.addStore('synod', 3);
  const { members } = store;
  const victim = ((await members.leader()) + (role === 'leader' ? 0 : 1)) % 3;
  await site.start(store, victim);
  site.routeTo(store);
  await sleep(settlingMs);
  if (((await members.leader()) === victim) !== (role === 'leader'))
    throw new Error('the leader has changed');

  // A watch must have events to deliver even while the calls of its own client wait.
  const endpoints = members.addresses.toSpliced(victim, 1);
  await using writer = new Clerk({ endpoints, user: 'root', password: passwordOf('root') });
  const observed = site.applications.map((application) => new Delays(application));
  members.daemons[victim]?.kill('SIGSTOP');
  const endMs = performance.now() + hangMs;
  while (performance.now() < endMs) {
    await Promise.all(site.applications.map(({ prefix }) => writer.put(`${prefix}tick`, 'x')));
    await sleep(tickMs);
  }
  for (const delays of observed) delays.stopWatching();
  members.daemons[victim]?.kill('SIGCONT');
  const faults = await site.verdict();
  if (faults.length > 0) throw new Error(faults.join('\n'));

  for (const { application, callMs, watchMs } of observed) {
    const { name, onlyWrites = false } = application.language;
    record(`${name}, call, hung ${role}`, callMs);
    if (!onlyWrites) record(`${name}, watch, hung ${role}`, watchMs);
  }
}

const runs = Number(process.argv[2] ?? 3);
if (!Number.isInteger(runs) || runs < 1) throw new RangeError('RUNS must be a whole number from 1 on');
for (let run = 0; run < runs; run += 1)
  for (const role of ['leader', 'follower'] as const) {
    const site = new Site();
    await measure(site, role).finally(() => site.close());
  }

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
for (const name of [...delaysMs.keys()].toSorted()) {
  const { median, highest } = summarize(delaysMs.get(name) ?? []);
  console.log(`${name}: median ${seconds(median)}, longest ${seconds(highest)}`);
}
