import { expect } from 'chai';
import { join } from 'node:path';
import type { SimFlags } from '../../../src/cli/sim/plan.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { outcomeOf } from '../../sim/outcomes.js';
import { expectDocumented } from '../interface-page.js';
import { SimHarness } from './sim-harness.js';

type Fields = Readonly<Record<string, unknown>>;

describe('The fields of synod sim --json in docs/reference/output.md', () => {
  async function printed(flags: Partial<SimFlags>, fails: boolean): Promise<Fields> {
    const harness = new SimHarness();
    const verdict = { kind: 'failed', check: 'a check', message: 'it is so', atMs: 1 } as const;
    harness.simulate = (options) => Promise.resolve(outcomeOf(options, fails ? { verdict } : {}));
    return JSON.parse((await harness.run({ ...flags, json: true })).stdout) as Fields;
  }

  it('match the output for several seeds', async () => {
    const report = await printed({ seeds: 1 }, true);
    expectDocumented(report, '`sim`');
    const [engine] = report['engines'] as [Fields];
    expectDocumented(engine, 'each of `engines`');
    const [failure] = engine['failures'] as [Fields];
    expectDocumented(failure, 'each of `failures`, `failure`');
    expectDocumented(failure['shrunk'], '`shrunk`');
  });

  it('match the output for --seed', async () => {
    const passed = await printed({ seed: 1 }, false);
    expectDocumented(passed, '`sim --seed`');
    expect(passed['failure']).to.equal(null);
    const { failure } = await printed({ seed: 1 }, true);
    expectDocumented(failure, 'each of `failures`, `failure`');
  });

  it('match the output for --totals', async () => {
    const directory = await temporaryDirectory();
    try {
      const record = join(directory.path, 'parts.jsonl');
      await printed({ seeds: 1, record }, false);
      const sums = await printed({ totals: record }, false);
      expectDocumented(sums, '`sim --totals`');
      const [series] = sums['series'] as [Fields];
      expectDocumented(series, 'each of `series`');
      expectDocumented(series['report'], 'each of `engines`');
    } finally {
      await directory.remove();
    }
  });
});
