import { expect } from 'chai';
import { KeyValueFrontend } from '../../../src/replica/requests/frontend.js';
import { lateMs } from '../../../src/replica/queue/rejections.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { rangeCost } from '../../../src/replica/queue/cost.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { FakeClock } from '../../support/fake-clock.js';

const forever = () => new Promise<never>(() => undefined);

describe('a serializable read', () => {
  it('is served if the leader is lost while it waits for a place', async () => {
    const clock = new FakeClock();
    const view = new ReadView(undefined, clock);
    let hasLeader = true;
    const frontend = new KeyValueFrontend({
      clock,
      log: { propose: forever, readBarrier: forever },
      parameters: defaultSessionParameters,
      hasLeader: () => hasLeader,
      reads: () => 'log',
      read: () => expect.fail(),
      view: () => view,
      clusterId: () => undefined,
      random: seededRandom(1),
      closing: new Cancellation(),
    });
    const origin = { signal: new Cancellation() };
    for (let count = 0; count < 200; count += 1)
      frontend.read(false, origin, rangeCost).catch(() => undefined);
    const read = frontend.read(true, origin);
    hasLeader = false;
    clock.advance(lateMs);
    expect(await read).to.equal(view);
  });
});
