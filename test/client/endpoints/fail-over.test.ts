import { expect } from 'chai';
import { BaseClerk } from '../../../src/client/base-clerk.js';
import type { ReplicaConnection } from '../../../src/client/endpoints/endpoint-selector.js';
import { RoundRobinSelector } from '../../../src/client/endpoints/round-robin-selector.js';
import { clientId } from '../../../src/state/operation.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { FakeClock } from '../../support/fake-clock.js';

const attemptTimeoutMs = 1000;

/** A replica that answers after 5 ms, or not at all while `hangs` is set. */
class FakeReplica {
  hangs = false;
  attempts = 0;
  readonly connection: ReplicaConnection;

  constructor(clock: FakeClock, address: string) {
    this.connection = {
      address,
      execute: async (request, { timeoutMs }) => {
        this.attempts += 1;
        await clock.sleep(this.hangs ? timeoutMs : 5);
        if (this.hangs)
          throw new CallError({ code: 'DEADLINE_EXCEEDED', reason: 'UNKNOWN', message: 'hangs' });
        if (request.kind === 'open-session') return { kind: 'session-opened', clientId: clientId(1) };
        return { kind: 'put' };
      },
      close: () => undefined,
    };
  }
}

describe('a clerk whose replica hangs', () => {
  // Divisible by three: if each failure advanced a shared index, the calls would return to the first replica.
  const callCount = 18;
  let clock: FakeClock;
  let replicas: FakeReplica[];
  let clerk: BaseClerk;

  const clerkOf = (...connections: readonly ReplicaConnection[]): BaseClerk => {
    const selector = new RoundRobinSelector(connections, seededRandom(1));
    return new BaseClerk({ selector, attemptTimeoutMs, sequenceWindow: 1024, clock });
  };

  beforeEach(() => {
    clock = new FakeClock();
    replicas = ['a', 'b', 'c'].map((address) => new FakeReplica(clock, address));
    clerk = clerkOf(...replicas.map(({ connection }) => connection));
  });

  const putAll = async (): Promise<number[]> => {
    const startMs = clock.now();
    const tookMs: number[] = [];
    for (let call = 0; call < callCount; call += 1) {
      void clerk.put(`key ${call}`, 'value').then(() => tookMs.push(clock.now() - startMs));
    }
    await clock.runUntil(() => tookMs.length === callCount, 60_000);
    return tookMs;
  };

  it('finishes all running calls after one attempt timeout', async () => {
    await putAll();
    replicas[0]!.hangs = true;
    for (const tookMs of await putAll()) expect(tookMs).to.equal(attemptTimeoutMs + 5);
    expect(replicas[0]!.attempts).to.equal(2 * callCount + 1);
  });

  it('sends later calls to the replica that answered', async () => {
    replicas[0]!.hangs = true;
    await putAll();
    const hanging = replicas[0]!.attempts;
    for (const tookMs of await putAll()) expect(tookMs).to.equal(5);
    expect(replicas[0]!.attempts).to.equal(hanging);
    expect(replicas[2]!.attempts).to.equal(0);
  });

  it('reports the last complete attempt at an endpoint, not an attempt that the deadline shortened', async () => {
    const refused = new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message: 'connection refused' });
    let attempts = 0;
    const connection: ReplicaConnection = {
      address: 'a',
      execute: async (_request, { timeoutMs }) => {
        attempts += 1;
        if (attempts === 1) throw refused;
        await clock.sleep(timeoutMs);
        throw new CallError({ code: 'DEADLINE_EXCEEDED', reason: 'UNKNOWN', message: 'deadline exceeded' });
      },
      close: () => undefined,
    };
    clerk = clerkOf(connection);
    let problem: unknown;
    void clerk.get('key', { timeoutMs: 300 }).catch((error: unknown) => (problem = error));
    await clock.runUntil(() => problem !== undefined, 1000);
    expect(attempts).to.equal(2);
    expect(problem).to.have.property('kind', 'timed-out');
    expect(problem).to.have.deep.property('failures', [{ endpoint: 'a', problem: 'connection refused' }]);
  });
});
