import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { HistoryRecorder } from '../../src/check/history/recorder.js';
import { checkLinearizable } from '../../src/check/linearizable/linearizable.js';
import { callClerk } from '../../src/check/load/call-clerk.js';
import type { Clerk } from '../../src/index.js';
import type { Operation } from '../../src/state/operation.js';

/**
 * Appends to the keys and reads them while `disturb` runs. No call may fail, each append must run once, and the history must be
 * linearizable. Returns the number of calls.
 */
export async function whileAppending(
  clerks: readonly Clerk[],
  keys: readonly string[],
  disturb: () => Promise<void>,
  pauseMs = 40,
) {
  const recorder = new HistoryRecorder(performance);
  const call = (client: number, operation: Operation) =>
    recorder.record(`${client}`, operation, () => callClerk(clerks[client]!, operation));
  for (const key of keys) await call(0, { kind: 'put', key, value: '' });
  const appended = new Map(keys.map((key) => [key, [] as string[]]));
  const ended = new AbortController();
  const append = async (_: Clerk, client: number) => {
    for (let count = 0; !ended.signal.aborted; count += 1) {
      const key = keys[(client + count) % keys.length]!;
      await call(client, { kind: 'append', key, value: `${client}.${count} ` });
      appended.get(key)!.push(`${client}.${count}`);
      if (count % 3 === 0) await call(client, { kind: 'get', key });
      await sleep(pauseMs);
    }
  };
  await Promise.all([...clerks.map(append), disturb().finally(() => ended.abort())]);
  for (const [key, tags] of appended) {
    const { value } = (await call(0, { kind: 'get', key })) as { value: string };
    expect(value.split(' ').slice(0, -1).sort(), key).to.deep.equal(tags.sort());
  }
  expect(checkLinearizable(recorder.history, { stepLimit: 50_000_000 }).kind).to.equal('linearizable');
  return recorder.history.length;
}
