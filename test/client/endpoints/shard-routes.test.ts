import { expect } from 'chai';
import { ClerkError } from '../../../src/client/errors.js';
import type { GroupClient } from '../../../src/client/calls/group-client.js';
import { ShardRoutes } from '../../../src/client/endpoints/shard-routes.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

describe('the routes of a clerk', () => {
  it('asks once where a shard has gone, and sends each waiting call to the owner of its own key', async () => {
    const clock = new FakeClock();
    const groups = [1, 2, 3].map((number) => ({ number, clusterId: `c${number}`, clientAddresses: [] }));
    const before = { version: 1, groups, shards: [{ start: '', group: 1 }] };
    const after = {
      version: 2,
      groups,
      shards: [
        { start: '', group: 2 },
        { start: 'b', group: 3 },
      ],
    };
    const notHere = new ClerkError({
      message: 'moved',
      kind: 'refused',
      outcome: 'not-executed',
      reason: 'NOT_HERE',
      failures: [],
    });
    const located: string[] = [];
    const received: string[] = [];
    const clientOf = (group: number) =>
      ({
        locate: ({ key }: { key: string }) => {
          if (key !== '') located.push(key);
          return Promise.resolve({
            group,
            owner: key < 'b' ? 2 : 3,
            map: located.length === 0 ? before : after,
          });
        },
        execute: ({ key }: { key: string }) => {
          if (group === 1) return Promise.reject(notHere);
          received.push(`${key} at ${group}`);
          return Promise.resolve({ kind: 'put' });
        },
      }) as unknown as GroupClient;
    const routes = new ShardRoutes(clientOf(1), (group) => clientOf(group?.number ?? 1), clock);

    const puts = ['a1', 'a2', 'b1', 'b2'].map((key) =>
      routes.execute({ kind: 'put', key, value: '' }, Infinity, undefined),
    );
    await turns();
    clock.advance(10);
    await Promise.all(puts);

    expect(located).to.eql(['a1']);
    expect(received).to.have.members(['a1 at 2', 'a2 at 2', 'b1 at 3', 'b2 at 3']);
  });
});
