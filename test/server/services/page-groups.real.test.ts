import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ShardsView } from '../../../src/page/protocol.js';
import { eventually } from '../../api/shards/three-groups.js';
import { Groups } from '../../support/groups.js';
import { writeUsers } from '../../support/page-users.js';
import { runClient } from '../../support/run-client.js';

describe('the groups on the page and in the commands', () => {
  it('have the same states, and none that the user or the replica cannot know', () => {
    let access = '';
    const prepare = async (directory: string): Promise<void> => {
      access = await writeUsers(directory);
      for (const user of ['root', 'shop']) await writeFile(join(directory, user), user, { mode: 0o600 });
    };
    return Groups.with({ groups: 3, prepare, optionsOf: () => ({ access }) }, async (groups) => {
      async function pageStates(group: number, user: string): Promise<string> {
        const headers = { 'synod-page': '1', authorization: `Bearer ${user}` };
        const url = `http://${groups.endpoints(group).join()}/page/shards`;
        const view = (await (await fetch(url, { method: 'POST', headers, body: '{}' })).json()) as ShardsView;
        return view.groups.map(({ state }) => state).join();
      }
      async function synod(group: number, user: string, line: string): Promise<string> {
        const flags = [
          '--endpoints',
          groups.endpoints(group).join(),
          '--token-file',
          join(groups.directory, user),
        ];
        return (await runClient([...line.split(' '), ...flags])).stdout.replaceAll(/\s+/g, ' ');
      }
      async function listedStates(user: string): Promise<string> {
        const listed = JSON.parse(await synod(2, user, 'group list --json')) as Pick<ShardsView, 'groups'>;
        return listed.groups.map(({ state }) => state).join();
      }
      groups.credentials = { token: 'root' };
      await groups.allow('t/');
      await groups.join(2, 3);
      await groups.stop(3);
      await eventually('group 3 is down', async () => (await listedStates('root')) === 'active,active,down');
      expect(await pageStates(2, 'root')).to.equal('active,active,down');
      expect(await pageStates(2, 'shop')).to.equal('unknown,active,unknown');
      expect(await listedStates('shop')).to.equal('active,unknown,unknown');
      expect(await synod(2, 'shop', 'status')).to.include('group 3 does not respond');
      expect(await synod(2, 'root', 'status --json')).not.to.match(/No action is needed|The cluster can/);

      await groups.stop(1);
      expect(await pageStates(2, 'root')).to.equal('down,active,unknown');
      expect(await synod(2, 'root', 'status')).to.include('group 1 does not respond');
    });
  });
});
