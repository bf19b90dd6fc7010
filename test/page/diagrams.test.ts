import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { drawViolation } from '../../src/cli/sim/pages.js';
import { simulate } from '../../src/sim/simulate.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { ScriptedClient } from '../support/history-entries.js';
import { accessibilityViolations, horizontalOverflow, useBrowser, type Tab } from './browser.js';
import { itWhenExhaustive } from '../support/exhaustive.js';

const phone = { viewport: { width: 390, height: 844 }, colorScheme: 'dark' } as const;

async function expectUsable({ page, errors }: Tab): Promise<void> {
  expect(await accessibilityViolations(page)).to.deep.equal([]);
  expect(await horizontalOverflow(page)).to.equal(0);
  expect(errors).to.deep.equal([]);
}

const sentences = async (page: Page): Promise<string> =>
  (await page.locator('ol p').allTextContents()).join(' ').replace(/\s/g, ' ');
const press = (page: Page, name: string) => page.getByRole('button', { name }).click();

describe('pages in a file', function () {
  this.timeout(300_000);
  const open = useBrowser();
  let directory: TemporaryDirectory;
  before(async () => void (directory = await temporaryDirectory()));
  after(() => directory.remove());

  async function drawn(engine: string, ...flags: string[]): Promise<string> {
    const file = join(directory.path, `${engine}.html`);
    const command = [
      'sim',
      '--engine',
      engine,
      '--seed',
      '1',
      '--operations',
      '40',
      '--page',
      file,
      ...flags,
    ];
    await promisify(execFile)(process.execPath, ['build/src/cli/main.js', ...command]);
    return pathToFileURL(file).href;
  }

  it('step through one write of Paxos by keyboard, and keep the step in the address', async () => {
    const tab = await open(await drawn('paxos', '--faults', 'none'));
    const { page } = tab;
    await page.getByText('Step 1 of').waitFor();
    expect(await sentences(page)).to.match(
      /^Client .* Prepare .* promises .* Accept .* votes .* is chosen .* applies .* the response/,
    );
    const votes = page.getByRole('cell', { name: 'A at' });
    expect(await votes.count()).to.equal(0);

    const chosen = (await page.locator('ol p').allTextContents()).findIndex((text) =>
      text.includes('is chosen'),
    );
    for (let step = 0; step < chosen; step += 1) await page.keyboard.press('ArrowRight');
    await page.getByRole('status').getByText('Value A is chosen').waitFor();
    expect(await votes.count()).to.equal(Math.floor((await page.getByRole('rowheader').count()) / 2) + 1);
    await expectUsable(tab);

    const copy = await open(page.url().replace(/#.*/, '') + '#step=1&show=heartbeats');
    await copy.page.getByText('Step 2 of').waitFor();
    await press(copy.page, 'Next');
    await copy.page.waitForURL(/#step=2&show=heartbeats$/);

    await page.getByLabel('Follow slot').fill('99999');
    await page.getByText('This run has no slot 99999.').waitFor();
  });

  itWhenExhaustive(
    'filter the heartbeats of OmniPaxos, and keep the current step in sight on a dark phone',
    async () => {
      const tab = await open(await drawn('omnipaxos'), phone);
      const { page } = tab;
      await press(page, 'From the start');
      expect(await sentences(page))
        .to.contain('leads under ballot')
        .and.not.contain('Heartbeat');
      await page.getByLabel('heartbeats').check();
      expect(await sentences(page)).to.contain('Heartbeat');
      await press(page, 'Later steps');
      await page.getByText('Step 121 of').waitFor();

      await page.getByRole('slider').press('End');
      await page.getByRole('status').getByText('The run ends.').waitFor();
      const [row, frame] = await Promise.all(
        ['[aria-current]', '.scroller'].map((selector) => page.locator(selector).boundingBox()),
      );
      expect(row!.y).to.be.within(frame!.y, frame!.y + frame!.height);
      expect(await page.evaluate('getComputedStyle(document.body).colorScheme')).to.equal('dark');
      await expectUsable(tab);
    },
  );

  itWhenExhaustive('draw an arrow for each message of a write of primary/backup', async () => {
    const { page, errors } = await open(await drawn('primary-backup', '--faults', 'none'));
    await page.locator('.arrow.now').waitFor({ state: 'attached' });
    const text = await sentences(page);
    expect(text).to.match(/Forward .* applies .* Acknowledged .* applies .* the response/);
    expect(await page.locator('.arrow').count()).to.equal(text.match(/ receives /g)!.length);
    expect(errors).to.deep.equal([]);
  });

  it('show a violation with the faults of its run, and long values in full', async () => {
    const outcome = await simulate({ engine: 'paxos', seed: 1, operations: 10, recordedEvents: Infinity });
    const [client, old] = [new ScriptedClient('1', 'k'.repeat(200)), 'x'.repeat(500)];
    const history = [client.put(old, 0, 1), client.put('new', 2, 3), client.get(old, 4, outcome.simulatedMs)];
    const verdict = { kind: 'failed', check: '', message: '', atMs: 0 } as const;
    const file = join(directory.path, 'violation.html');
    await writeFile(file, drawViolation({ ...outcome, history, verdict }, 'synod sim')!.picture);
    for (const options of [{ viewport: { width: 900, height: 768 } }, phone]) {
      const tab = await open(pathToFileURL(file).href, options);
      expect(await tab.page.locator('h1').textContent()).to.contain('did not see the put of "new"');
      expect(await tab.page.locator('.timeline .fault').count()).to.be.above(0);
      await tab.page.locator('.culprit summary').press('Enter');
      expect(await tab.page.locator('.culprit').innerText()).to.contain(old);
      await expectUsable(tab);
    }
  });
});
