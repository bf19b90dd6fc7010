import { expect } from 'chai';
import { Demo } from '../../../src/cli/dev/page/demo.js';
import { Faults, type ControlledProcess } from '../../../src/cli/dev/page/faults.js';
import { Load } from '../../../src/cli/dev/page/load.js';
import { EventLog } from '../../../src/page/events.js';
import type { MemberView, ProcessState } from '../../../src/page/protocol.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

class FakeProcess implements ControlledProcess {
  state: ProcessState = 'running';
  kill = () => this.#enter('killed');
  pause = () => this.#enter('paused');
  resume = () => this.#enter('running');
  configure = () => undefined;

  #enter(state: ProcessState): boolean {
    const isNew = state !== this.state;
    this.state = state;
    return isNew;
  }
}

describe('the scripted minute', () => {
  it('hits the leader, then a majority, and leaves no fault and no load', async () => {
    const [clock, log, ids] = [new FakeClock(), new EventLog(), [1, 2, 5]];
    const processes = new Map(ids.map((id) => [id, new FakeProcess()]));
    const members = ids.map((id) => ({ id, isVoter: true, isLeader: id === 2 }) as MemberView);
    const rates: number[] = [];
    const load = {
      writesPerSecond: 0,
      setRate: (rate: number) => rates.push(rate),
      verify: () => Promise.resolve({ keys: 64, outdated: 0 }),
    };
    const demo = new Demo(
      { clock, log, load, faults: new Faults(() => processes, log), view: () => ({ members, majority: 2 }) },
      () => undefined,
    );
    for (let second = 0; second <= 60; second += 1) {
      clock.advance(1000);
      await turns();
    }
    expect(log.events.map(({ text }) => text).reverse()).to.deep.equal([
      'Replica 2 was killed.',
      'Replica 2 was started.',
      'All links of replica 2 were cut.',
      'All links were healed.',
      'Replica 2 was paused.',
      'Replica 2 was resumed.',
      'Replica 1 was killed.',
      'Replica 5 was killed.',
      'Replica 1 was started.',
      'Replica 5 was started.',
      '64 keys were read back: none lost an acknowledged write.',
    ]);
    expect([demo.progress, rates]).to.deep.equal([undefined, [8, 0]]);
  });

  it('detects a store that loses acknowledged writes', async () => {
    const load = new Load(() => ({
      put: () => Promise.resolve(),
      get: () => Promise.resolve(''),
      close: () => Promise.resolve(),
    }));
    load.setRate(400);
    await until(
      'a loss is found',
      hangLimitMs,
      async () => (await load.verify()).outdated > 0 || undefined,
    ).finally(() => load.close());
  });
});
