import { expect } from 'chai';
import { mock } from 'node:test';
import { RoundRobinSelector } from '../../src/client/endpoints/round-robin-selector.js';
import { Clerk } from '../../src/index.js';
import { Groups } from '../support/groups.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

/** A clerk does not show which members it knows. */
async function selectorDuring(call: () => Promise<void>) {
  const startCall = mock.method(RoundRobinSelector.prototype, 'startCall');
  await call().finally(() => startCall.mock.restore());
  return startCall.mock.calls[0]!.this as RoundRobinSelector;
}

describe('a clerk that reaches only group 1', () => {
  const optionsOf = (group: number) => (group === 2 ? { advertise: 'unix:/nonexistent/synod.sock' } : {});

  it('deletes in a session of group 2, through members that it has discovered', () =>
    Groups.with({ groups: 2, replicas: 3, optionsOf }, async (groups) => {
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
      await groups.clerk().put('t/a/k', '');
      const clerk = groups.owned(
        new Clerk({ endpoints: groups.endpoints(1).slice(0, 1), timeoutMs: hangLimitMs }),
      );
      const selector = await selectorDuring(() => clerk.put('home', ''));
      await until('it has found the members', hangLimitMs, () => selector.found[1]);
      await groups.stop(1, groups.replicas(1).slice(0, 1));
      expect(await clerk.delete('t/a/k')).to.equal(1);
      expect(await clerk.find('t/a/k')).to.equal(undefined);

      const sessions = () => Math.max(...groups.replicas(2).map((replica) => replica.status().openSessions));
      const before = sessions();
      await clerk.close();
      await until('its session has ended', hangLimitMs, () => sessions() < before || undefined);
    }));
});
