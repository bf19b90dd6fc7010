import { expect } from 'chai';
import { withLargeRevision } from '../support/largest-revision.js';
import { useBrowser } from './browser.js';
import { click, inspect, shows } from './live-page.js';

describe('the page of a cluster near the largest revision', function () {
  this.timeout(120_000);
  const open = useBrowser();

  it('shows a change with all digits of its revision, and undoes it', () =>
    withLargeRevision(
      1,
      () => ({}),
      async (groups) => {
        const clerk = groups.clerk();
        await clerk.put('key', 'right');
        const { revision } = await clerk.transaction({ then: [{ put: 'key', value: 'wrong' }] });
        const tab = await open(`http://${groups.endpoints(1).join()}/`, { reducedMotion: 'reduce' });
        const { page } = tab;
        await click(page, 'Keys and changes');
        await page.locator('.changes .change').first().click();
        await page.reload();
        await shows(page, '.value del', 'right');
        await shows(page, '.value', new RegExp(String(revision).split('').join(',?')));
        await inspect(tab, 'largest-revision');
        await click(page, 'Undo this change…');
        await click(page, 'Undo: write 1 key');
        await shows(page, '.value', 'Undone');
        expect(await clerk.get('key')).to.equal('right');
      },
    ));
});
