import { expect } from 'chai';
import {
  HealthCheckResponse_ServingStatus as ServingStatus,
  HealthService as definition,
} from '../../../gen/grpc/health/v1/health.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { toCallError } from '../../../src/rpc/call-error.js';
import { openChannel, streamCall, unaryCall } from '../../../src/rpc/channel.js';
import { watchHealth } from '../../../src/server/services/health.js';
import { FakeClock } from '../../support/fake-clock.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { untilTrue } from '../../support/peer-streams.js';
import { callOptions } from '../../support/raw-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { serve, type Served } from '../../support/served.js';
import { until } from '../../support/until.js';
import { Health } from '../../../src/api/admin/health.js';
import { mount } from '../../../src/server/services/mount.js';

/** The status of a service, or the code of the error. */
const healthOf = async (endpoint: string, service: string): Promise<string> => {
  const channel = openChannel(parseAddress(endpoint));
  try {
    return ServingStatus[(await unaryCall(channel, definition.check)({ service }, callOptions)).status];
  } catch (error) {
    return toCallError(error).code;
  } finally {
    channel.close();
  }
};

const untilHealth = (endpoint: string, service: string, status: string): Promise<true> =>
  until(
    `"${service}" is ${status}`,
    hangLimitMs,
    async () => (await healthOf(endpoint, service)) === status || undefined,
  );

describe('health', () => {
  it('reports NOT_SERVING after the loss of the majority', async () => {
    // test/sim/timing/lost-majority.test.ts has the times.
    const cluster = await startLocalCluster(3, { helloIntervalMs: 200 });
    try {
      const [endpoint = ''] = cluster.endpoints;
      const services = ['', 'synod.kv.v1.KVService'];
      for (const service of services) await untilHealth(endpoint, service, 'SERVING');
      expect(await healthOf(endpoint, 'no.such.Service')).to.equal('NOT_FOUND');
      const [, second, third] = cluster.replicas;
      await second?.close();
      await untilHealth(endpoint, '', 'SERVING');
      await third?.close();
      for (const service of services) await untilHealth(endpoint, service, 'NOT_SERVING');
    } finally {
      await cluster.close();
    }
  });

  it('reports the first status and every change once', async () => {
    const clock = new FakeClock();
    let serving = false;
    const reported: string[] = [];
    const stop = watchHealth(
      clock,
      400,
      () => serving,
      (status) => reported.push(`${clock.now()} ${status}`),
    );
    clock.timer(150, () => (serving = true));
    clock.timer(750, () => (serving = false));
    let over = false;
    clock.timer(2000, () => (over = true));
    await clock.runUntil(() => over, 3000);
    stop();
    expect(reported).to.deep.equal(['0 NOT_SERVING', '180 SERVING', '780 NOT_SERVING']);
  });

  describe('service', () => {
    let health: Health;
    let served: Served;

    beforeEach(async () => {
      served = await serve((server) => mount(server, (health = new Health()).methods, { access: undefined }));
      health.setStatus('a', 'SERVING');
    });
    afterEach(() => served.close());

    it('lists all services with their status', async () => {
      health.setStatus('', 'NOT_SERVING');
      const { statuses } = await unaryCall(served.channel, definition.list)({}, callOptions);
      expect([...statuses].map(([name, { status }]) => [name, ServingStatus[status]])).to.deep.equal([
        ['a', 'SERVING'],
        ['', 'NOT_SERVING'],
      ]);
    });

    it('sends the status and each change of it to a client that watches', async () => {
      const abort = new AbortController();
      const watch = async (service: string, received: string[]): Promise<void> => {
        const replies = streamCall(served.channel, definition.watch)({ service }, { signal: abort.signal });
        for await (const { status } of replies) received.push(ServingStatus[status]);
      };
      const [known, unknown]: [string[], string[]] = [[], []];
      const watching = Promise.allSettled([watch('a', known), watch('b', unknown)]);
      await untilTrue('both have a first status', () => known.length + unknown.length === 2);
      health.setStatus('a', 'SERVING');
      health.setStatus('b', 'SERVING');
      await untilTrue('the new service is reported', () => unknown.length === 2);
      health.setStatus('a', 'NOT_SERVING');
      await untilTrue('the change is reported', () => known.length === 2);
      abort.abort();
      await watching;
      expect(known).to.deep.equal(['SERVING', 'NOT_SERVING']);
      expect(unknown).to.deep.equal(['SERVICE_UNKNOWN', 'SERVING']);
    });
  });
});
