import { expect } from 'chai';
import { HostNames } from '../../src/rpc/host-names.js';
import { FakeClock, turns } from '../support/fake-clock.js';

describe('HostNames', () => {
  /** Asks at each of the times, and returns when each result came, and from which lookup. */
  async function ask(lookupMs: number, timesMs: readonly number[], fails = false) {
    const clock = new FakeClock();
    let lookups = 0;
    const names = new HostNames(async () => {
      const address = String((lookups += 1));
      await clock.sleep(lookupMs);
      if (fails) throw new Error(address);
      return [address];
    }, clock);
    const results: string[] = [];
    const record = (result: unknown) => results.push(`${String(result)} at ${clock.now()}`);
    for (const atMs of timesMs) clock.timer(atMs, () => void names.addressesOf('a').then(record, record));
    await turns();
    await clock.runUntil(() => results.length === timesMs.length, 100_000);
    return results;
  }

  it('shares a lookup, and repeats it after half a second', async () => {
    expect(await ask(10, [0, 5, 400, 600])).to.deep.equal(['1 at 10', '1 at 10', '1 at 400', '2 at 610']);
  });

  it('uses the result of a slow lookup during the next one, but not much later', async () => {
    expect(await ask(5000, [0, 7000, 12_100, 60_000])).to.deep.equal([
      '1 at 5000',
      '1 at 7000',
      '2 at 12100',
      '3 at 65000',
    ]);
  });

  it('keeps a failure only for half a second', async () => {
    expect(await ask(5000, [0, 5100, 6000], true)).to.deep.equal([
      'Error: 1 at 5000',
      'Error: 1 at 5100',
      'Error: 2 at 11000',
    ]);
  });
});
