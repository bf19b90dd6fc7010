import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../src/client/clerk.js';
import { killCommands } from '../system/processes/command.js';
import { devCluster } from '../system/processes/dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { freePorts } from '../support/free-ports.js';
import { runClient } from '../support/run-client.js';
import { useBrowser } from './browser.js';
import { click, inspectHeld, shows } from './live-page.js';

const sizes = {
  'orders/eu/1': 400,
  'orders/us/1': 250,
  'orders/total': 60,
  'sessions/1': 300,
  'users/1': 200,
  '<b>x</b>/1': 90,
  'plans/1': 50,
  'tiny/1': 1,
};

describe('the space and the traffic on the page', function () {
  this.timeout(300_000);
  const open = useBrowser();
  let directory: TemporaryDirectory;
  let clerk: Clerk | undefined;
  let isOver = false;
  let writing: Promise<void> | undefined;
  before(async () => (directory = await temporaryDirectory()));
  after(async () => {
    isOver = true;
    await writing;
    await clerk?.close();
    await killCommands();
    await directory.remove();
  });

  it('are a map to click into, and tables of prefixes and clients', async () => {
    const cluster = await devCluster((await freePorts(3)).slice(0, 1), directory.path, ['--replicas', '1']);
    const writer = (clerk = new Clerk({ endpoints: cluster.addresses }));
    for (const [key, size] of [...Object.entries(sizes), ['sessions/1', 300] as const])
      await writer.transaction({ then: [{ put: key, value: 'x'.repeat(1000 * size) }] });
    await runClient([
      'quota',
      'set',
      'plans/',
      '--keys',
      '1',
      '--bytes',
      '1MiB',
      '--endpoints',
      cluster.addresses.join(),
    ]);
    const exceed = () => writer.put('plans/2', '').catch(() => undefined);
    writing = (async () => {
      while (!isOver)
        await Promise.all([writer.put('orders/eu/count', ''), writer.get('users/1'), exceed(), sleep(50)]);
    })();
    const tab = await open((await cluster.dev.printed('stderr', /http:\S+(?=\n)/))[0]);
    const { page } = tab;
    await click(page, 'Measure');
    await shows(page, '.space-map li', /^orders\/7\d\d kB/);
    await shows(page, '.space-map li', '<b>x</');
    await shows(page, '.space-map .rest', 'smaller prefixes');
    const [orders, users] = await Promise.all(
      ['orders/', 'users/'].map((name) => page.locator('.space-map li', { hasText: name }).boundingBox()),
    );
    expect((orders!.width * orders!.height) / (users!.width * users!.height)).to.be.closeTo(710 / 200, 0.1);
    await shows(page, '.traffic tr', /^users\/[1-9]\d*0\d/);
    await shows(page, '.traffic tr', '127.0.0.1');
    await shows(page, '.quotas tr', 'plans/1 of 1');
    await shows(page, '.held-back tr', 'rejected by the quota of plans/');
    await inspectHeld(tab, 'usage');

    await click(page, /^orders\/ \d+ kB/);
    await shows(page, '.space-map li', /^eu\/4\d\d kB/);
    await shows(page, '.space-map li', 'keys without a folder');
    await shows(page, '.traffic tr', 'orders/eu/');
    await inspectHeld(tab, 'usage-below');
    await click(page, 'all keys');
    await shows(page, '#usage nav', /^all keys9 keys/);
  });
});
