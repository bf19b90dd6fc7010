import { expect } from 'chai';
import { join } from 'node:path';
import { mock } from 'node:test';
import { TrailServiceService as service } from '../../gen/synod/trail/v1/trail.js';
import { TrailWriter } from '../../src/trail/writer.js';
import { failure } from '../api/etcd/etcd-client.js';
import { archivedThrough } from '../backup/archive/archived-cluster.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';
import { callAt } from '../support/users.js';
import { history, synod } from './recorded.js';

const busy = 'the trail is busy';

/** Runs `body` while the trail behind an endpoint has as many searches as it accepts. */
async function whileBusy(endpoint: string, body: () => Promise<void>): Promise<void> {
  const disk = Promise.withResolvers<undefined>();
  const flush = mock.method(TrailWriter.prototype, 'flush', () => disk.promise);
  const revisions = { fromRevision: 2, toRevision: 2 };
  const request = { key: Buffer.from('t/'), isPrefix: true, limit: 1, revisions };
  const searches = Array.from({ length: 20 }, () => failure(callAt(endpoint)(service.listChanges, request)));
  try {
    expect(await Promise.race(searches)).to.include(busy);
    await body();
  } finally {
    flush.mock.restore();
    disk.resolve(undefined);
    await Promise.all(searches);
  }
}

function withTrailIn(group: number, body: (groups: Groups) => Promise<void>): Promise<void> {
  let directory = '';
  return Groups.with(
    {
      groups: group,
      prepare: (path) => {
        directory = join(path, 'trail');
        return Promise.resolve();
      },
      optionsOf: (number) => (number === group ? { trail: { directory } } : {}),
    },
    body,
  );
}

async function expectBusy(endpoint: string, ...lines: string[]): Promise<void> {
  await Promise.all(
    lines.map(async (line) => {
      const flags = ['--endpoints', endpoint, '--timeout', '2s'];
      const { exitCode, stderr } = await runClient([...line.split(' '), ...flags]);
      expect(stderr, line).to.include(busy);
      expect(exitCode, line).to.equal(2);
    }),
  );
}

describe('a trail that is busy with searches', () => {
  it('is reported as busy by the commands and the page', () =>
    withTrailIn(1, async (groups) => {
      const endpoint = groups.endpoints(1)[0]!;
      await synod('put', 't/a/1', 'value', '--endpoints', endpoint);
      const time = new Date().toISOString();
      await whileBusy(endpoint, async () => {
        const page = await fetch(`http://${endpoint}/page/history`, {
          method: 'POST',
          headers: { 'synod-page': '1' },
          body: JSON.stringify({ key: 't/', isPrefix: true }),
        });
        expect(await page.text()).to.include(busy);
        await expectBusy(
          endpoint,
          'history t/a/1',
          'history t/a/1 --by root',
          `get t/a/1 --at ${time}`,
          `undo t/ --to ${time}`,
        );
      });
      expect((await history('t/a/1', '--endpoints', endpoint)).changes[0]!.time).to.be.a('string');
    }));

  it('is not left out of the check of a time in the archive', () => {
    let path = '';
    const prepare = (directory: string) => {
      path = directory;
      return Promise.resolve();
    };
    const optionsOf = () => ({
      trail: { directory: join(path, 'trail') },
      backups: { directory: join(path, 'backups'), archive: true },
    });
    return Groups.with({ groups: 1, prepare, optionsOf }, async (groups) => {
      const endpoint = groups.endpoints(1)[0]!;
      const archive = join(path, 'backups');
      await archivedThrough(archive, 1);
      await synod('put', 't/a/1', 'value', '--endpoints', endpoint);
      const time = new Date(await archivedThrough(archive, 2)).toISOString();
      await archivedThrough(archive, 2);
      await whileBusy(endpoint, () => expectBusy(endpoint, `undo t/ --to ${time} --archive ${archive}`));
    });
  });

  it('is reported as busy through a member of another group', () =>
    withTrailIn(2, async (groups) => {
      const endpoint = groups.endpoints(1)[0]!;
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
      await synod('put', 't/a/1', 'value', '--endpoints', endpoint);
      await whileBusy(endpoint, () =>
        expectBusy(endpoint, 'history t/a/1', `get t/a/1 --at ${new Date().toISOString()}`),
      );
    }));
});
