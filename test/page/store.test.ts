import { expect } from 'chai';
import type { BrowserContextOptions, Locator, Page } from 'playwright-core';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import type { Clerk } from '../../src/index.js';
import { forLoopback, TestAuthority } from '../support/certificates.js';
import { fillFolder, useGroups } from '../support/page-groups.js';
import { useBrowser, type Tab } from './browser.js';
import { click, inspect, shows } from './live-page.js';

const settings = (host: string, pool: number): string =>
  JSON.stringify(
    { host, port: 5432, database: 'shop', pool, note: '<img src=x onerror=alert(1)>' },
    undefined,
    2,
  );

const button = (page: Page, name: string | RegExp): Locator =>
  page.getByRole('button', { name, exact: true }).first();

/** Reaches an element with the Tab key alone, and presses Enter. */
async function enter(page: Page, target: Locator): Promise<void> {
  await target.waitFor();
  const focused = target.and(page.locator(':focus'));
  for (let presses = 0; (await focused.count()) === 0; presses += 1) {
    expect(presses, `presses of Tab to reach ${String(target)}`).to.be.below(30);
    await page.keyboard.press('Tab');
  }
  await page.keyboard.press('Enter');
}

describe('the keys and changes on the page, with users and TLS', function () {
  this.timeout(300_000);
  let authority: TestAuthority;
  before(() => (authority = new TestAuthority()));
  const open = useBrowser();
  const cluster = useGroups(() => ({ tls: authority.issue('server', forLoopback).identity }));
  let clerk: Clerk;
  before(async () => {
    cluster().credentials = { tls: { ca: authority.ca }, token: 'root' };
    clerk = cluster().clerk();
    await clerk.put('payroll/ann', 'secret');
    await fillFolder(clerk, 'shop/items/', 300);
    await clerk.put('shop/database', settings('db-1.internal', 20));
    await clerk.put('shop/open', 'yes');
  });
  after(() => authority.remove());

  async function signIn(user: string, hash = '', options: BrowserContextOptions = {}): Promise<Tab> {
    const tab = await open(`https://${cluster().endpoints(1).join()}/${hash}`, {
      ignoreHTTPSErrors: true,
      // The colors of the shards would fade while their contrast is checked.
      reducedMotion: 'reduce',
      ...options,
    });
    await tab.page.getByLabel('Token').fill(user);
    await tab.page.keyboard.press('Enter');
    await shows(tab.page, 'h2', 'Keys and changes');
    return tab;
  }

  it('find a wrong value and undo it with the keyboard alone, on one group', async () => {
    const good = await clerk.get('shop/database');
    await cluster()
      .clerk(1, { ...cluster().credentials, token: 'shop' })
      .put('shop/database', settings('db-2.internal', 2));
    const tab = await signIn('root');
    const { page } = tab;
    await enter(page, button(page, 'Keys and changes'));
    await page.keyboard.type('shop/');
    await shows(page, '.browser', /items\/ 300 keys/);
    await shows(
      page,
      '.changes li:first-child',
      /updated shop\/database \d\d:\d\d:\d\d.* by shop@127\.0\.0\.1/,
    );
    await inspect(tab, 'changes');
    await enter(page, page.locator('.changes .change').first());
    await shows(page, '.value del', '"host": "db-1.internal"');
    await shows(page, '.value ins', '"host": "db-2.internal"');
    await page.reload();
    await shows(page, '.value ins', '"pool": 2,');
    expect(await page.getByLabel('Prefix').inputValue()).to.equal('shop/');
    expect(await page.locator('.value img').count()).to.equal(0);
    await inspect(tab, 'difference');
    await enter(page, button(page, 'Undo this change…'));
    await shows(page, '.steps ins', 'db-1.internal');
    await inspect(tab, 'undo-value');
    expect(await clerk.get('shop/database')).not.to.equal(good);
    await enter(page, button(page, 'Undo: write 1 key'));
    await shows(page, '.value', 'Undone: 1 key written.');
    expect(await clerk.get('shop/database')).to.equal(good);
    await shows(page, '.changes li:first-child', 'by root@');
    await enter(page, button(page, 'Close'));
    await page.locator('.history .change').nth(2).waitFor();
    await enter(page, page.locator('.history .change').first());
    await page.getByLabel('Compare with').selectOption({ index: 2 });
    await shows(page, '.difference', 'The values are equal.');
  });

  it('keep a key after a double click on Delete, and open it once it is deleted', async () => {
    const tab = await signIn('shop', '#prefix=shop/&key=shop/open');
    const { page } = tab;
    await button(page, 'Delete').dblclick();
    await shows(page, '.confirm', 'Delete shop/open for all clients?');
    await inspect(tab, 'delete');
    expect(await clerk.get('shop/open')).to.equal('yes');
    await click(page, 'Delete the key');
    await shows(page, '.value', 'This key is deleted.');
    await shows(page, '.value del', 'yes');
    await inspect(tab, 'deleted');
    await click(page, 'Undo this change…');
    await click(page, 'Undo: write 1 key');
    await shows(page, '.value', 'Undone');
    expect(await clerk.get('shop/open')).to.equal('yes');
  });

  it('keep a draft after Escape, a reload and a slow save, and show all of a conflict', async () => {
    const tab = await signIn('shop', '#prefix=shop/&key=shop/open');
    const { page } = tab;
    const editor = page.getByRole('textbox', { name: 'Value' });
    await click(page, 'Edit');
    await editor.fill('until 18:00');
    await page.keyboard.press('Escape');
    await shows(page, '.confirm', 'Discard your unsaved changes?');
    await inspect(tab, 'discard');
    await page.keyboard.press('Escape');
    const asked: string[] = [];
    page.on('dialog', (dialog) => {
      asked.push(dialog.type());
      void dialog.accept();
    });
    await page.reload();
    expect([await editor.inputValue(), asked]).to.deep.equal(['until 18:00', ['beforeunload']]);

    await page.route(
      '**/page/write',
      async (route) => {
        await editor.fill('until 18:00 on weekdays');
        await route.continue();
      },
      { times: 1 },
    );
    await click(page, 'Save');
    await shows(page, '.result', 'Saved at revision');
    expect([await clerk.get('shop/open'), await editor.inputValue()]).to.deep.equal([
      'until 18:00',
      'until 18:00 on weekdays',
    ]);

    await clerk.put('shop/open', `${'closed for the inventory, '.repeat(8)}and then open again`);
    await shows(page, '.conflict del', 'and then open again');
    await inspect(tab, 'conflict');
    await click(page, /^Overwrite revision/);
    await shows(page, '.value pre', 'until 18:00 on weekdays');
  });

  it('say that an undo is partial, or that its end was not seen', async () => {
    const reversed = 'shop/pair/\u202eb';
    await clerk.transaction({ then: ['shop/pair/a', reversed].map((put) => ({ put, value: 'old' })) });
    const { revision } = await clerk.transaction({ then: [{ delete: { prefix: 'shop/pair/' } }] });
    const tab = await signIn('shop', `#prefix=shop/&key=shop/pair/&revision=${revision}&through=${revision}`);
    const { page } = tab;
    const asked: string[] = [];
    page.on('dialog', (dialog) => {
      asked.push(dialog.type());
      void dialog.accept();
    });
    await button(page, 'Undo: write 2 keys').waitFor();
    await page.route('**/page/undo', () => undefined, { times: 1 });
    await Promise.all([page.waitForRequest('**/page/undo'), click(page, 'Undo: write 2 keys')]);
    await click(page, 'Close');
    await page.reload();
    expect(asked).to.deep.equal(['beforeunload']);
    await shows(page, '#keys [role=alert]', 'An undo may be incomplete.');
    await inspect(tab, 'unfinished');
    await click(page, 'Open the preview');
    await shows(page, '.steps', 'shop/pair/\\u202eb');
    await clerk.put(reversed, 'after the preview');
    await click(page, 'Undo: write 2 keys');
    await shows(page, '.value', 'Partly undone: 1 key written, 1 skipped.');
    expect(await page.locator('#keys [role=alert]').count()).to.equal(0);
    await clerk.transaction({ then: [{ delete: { prefix: 'shop/pair/' } }] });
  });

  it('name each folder of an undo, also one whose key is not listed', async () => {
    await fillFolder(clerk, 'shop/g2/routes/', 60);
    await clerk.put('shop/g2/tokens/revoked', 'secret');
    const { revision } = await clerk.transaction({ then: [{ delete: { prefix: 'shop/g2/' } }] });
    const tab = await signIn('shop', `#prefix=shop/&key=shop/g2/&revision=${revision}&through=${revision}`);
    await shows(tab.page, '.steps', 'and 11 more');
    await shows(tab.page, '.folders', /60 keys in shop\/g2\/routes\/\s*1 key in shop\/g2\/tokens\//);
    await inspect(tab, 'undo-folders');
  });

  it('undo a large deletion in the other group on a phone, and show a user only its part', async () => {
    const groups = cluster();
    await groups.allow('');
    await groups.join(2);
    await groups.move('shop/', 2);
    await clerk.transaction({ then: [{ delete: { prefix: 'shop/items/' } }] });
    await clerk.put('payroll/ann', 'more secret');
    const phone = { viewport: { width: 390, height: 800 }, hasTouch: true, isMobile: true };
    const tab = await signIn('shop', '', phone);
    const { page } = tab;
    await button(page, 'Keys and changes').tap();
    await shows(page, '.changes li:first-child', /deleted 300 keys in shop\/items\/0… \d\d:\d\d/);
    await button(page, /^Undo… 300 keys deleted/).tap();
    await shows(page, '.steps', '300 keys to restore');
    const title = await page.locator('.value h3').boundingBox();
    expect(title?.y, 'the preview is on the screen').to.be.within(0, 500);
    await inspect(tab, 'undo-deletion');
    await page.setViewportSize(phone.viewport);
    await button(page, 'Undo: write 300 keys').tap();
    await shows(page, '.value', 'Undone: 300 keys written.');
    expect(await clerk.count({ prefix: 'shop/items/' })).to.equal(300);
    await shows(page, '.browser', /shop\/ 302 keys/);
    expect(await page.locator('#keys').innerHTML()).not.to.match(/payroll|secret|root@/);
    await inspect(tab, 'undone');
  });

  it('give the command for an undo that needs the archive', async () => {
    const { revision } = await clerk.transaction({ then: [{ delete: 'shop/database' }] });
    await cluster().call(KVService.compact, { revision: BigInt(revision), physical: true });
    const tab = await signIn('root', `#prefix=shop/&key=shop/database&revision=${revision}&undo=change`);
    await shows(
      tab.page,
      '.value .command',
      `synod undo --exact shop/database --to ${revision - 1} --archive BACKUP_DIR`,
    );
    await inspect(tab, 'archive');
  });
});
