import { BaseClerk } from '../../../src/client/base-clerk.js';
import type { View, ViewServiceConnection } from '../../../src/client/endpoints/endpoint-selector.js';
import { PrimarySelector } from '../../../src/client/endpoints/primary-selector.js';
import type { CallOptions } from '../../../src/rpc/call.js';
import { CallError } from '../../../src/rpc/call-error.js';
import type { Clock } from '../../../src/runtime/clock.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { FakeClock } from '../../support/fake-clock.js';
import { attemptTimeoutMs, timeControl, type TimeControl } from '../clerk-fixture.js';
import { callError, FakeEndpoint } from '../fake-store.js';

export const viewOf = (number: number, primary: string | undefined, unavailableReason = ''): View => ({
  number,
  primary,
  unavailableReason,
});

/** A view service with configurable answers. Records the time of each request. */
export class FakeView implements ViewServiceConnection {
  readonly address = 'view';
  readonly requestedAtMs: number[] = [];
  isClosed = false;
  answer: View | CallError | 'silence' = viewOf(1, 'a');

  constructor(private readonly clock: Clock) {}

  async getView(_request: unknown, { timeoutMs, signal }: CallOptions): Promise<View> {
    this.requestedAtMs.push(this.clock.now());
    const { answer } = this;
    if (answer instanceof CallError) throw answer;
    if (answer !== 'silence') return answer;
    await this.clock.sleep(timeoutMs, signal);
    throw callError({
      code: signal?.aborted ? 'CANCELLED' : 'DEADLINE_EXCEEDED',
      message: 'the view service is not responding',
    });
  }

  close(): void {
    this.isClosed = true;
  }
}

/** A clerk with a fake view service, two fake servers and a fake clock. */
export interface PrimaryFixture extends TimeControl {
  readonly clerk: BaseClerk;
  readonly clock: FakeClock;
  readonly view: FakeView;
  readonly a: FakeEndpoint;
  readonly b: FakeEndpoint;
  /** Number of connections to each server so far. */
  readonly connections: Map<string, number>;
}

/** Views may name the servers `a` and `b`; any other name is not an address. */
export function primaryFixture(): PrimaryFixture {
  const clock = new FakeClock();
  const view = new FakeView(clock);
  let issued = 0;
  const [a, b] = ['a', 'b'].map((address) => new FakeEndpoint(address, clock, () => (issued += 1)));
  const servers = new Map([a!, b!].map((server) => [server.address, server]));
  const connections = new Map<string, number>();
  const connect = (address: string): FakeEndpoint => {
    const server = servers.get(address);
    if (server === undefined) throw new RangeError(`"${address}" is not an address`);
    connections.set(address, (connections.get(address) ?? 0) + 1);
    server.isClosed = false;
    return server;
  };
  const selector = new PrimarySelector({
    viewService: view,
    connect,
    timeoutMs: attemptTimeoutMs,
    clock,
    random: seededRandom(1),
  });
  const clerk = new BaseClerk({ selector, attemptTimeoutMs, sequenceWindow: 1024, clock });
  return { clerk, clock, view, a: a!, b: b!, connections, ...timeControl(clock) };
}
