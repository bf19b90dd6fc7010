import { ServerInterceptingCall, type ServerInterceptor } from '@grpc/grpc-js';
import { expect } from 'chai';
import { Clerk } from '../../src/index.js';
import { rateExceeded } from '../../src/replica/queue/rejections.js';
import type { CallError } from '../../src/rpc/call-error.js';
import { clientId, type Request } from '../../src/state/operation.js';
import { serveFakeStore } from '../support/execute.js';
import { startLocalCluster } from '../support/local-cluster.js';
import { hangLimitMs } from '../support/run-settings.js';
import { serve } from '../support/served.js';
import { callError } from './fake-store.js';

/** Runs puts against a store that rejects the first ones. Returns the attempts, and how many of them were on a stream. */
async function attemptsOf(errors: CallError[], run: (clerk: Clerk) => Promise<unknown>) {
  const attempts: string[] = [];
  let sessions = 0;
  let streamed = 0;
  const respond = (request: Request) => {
    if (request.kind !== 'operation')
      return Promise.resolve({ kind: 'session-opened', clientId: clientId((sessions += 1)) } as const);
    attempts.push(`${request.session?.clientId}.${request.session?.sequence}`);
    const error = errors.shift();
    return error ? Promise.reject(error) : Promise.resolve({ kind: 'put' } as const);
  };
  const served = await serve((server) =>
    serveFakeStore(server, respond, { onStart: () => (streamed += 1), onEnd: () => undefined }),
  );
  const clerk = new Clerk({ endpoints: [served.address], attemptTimeoutMs: hangLimitMs });
  try {
    await run(clerk);
  } finally {
    await clerk.close();
    await served.close();
  }
  return { attempts, streamed };
}

describe('the unary calls of a clerk', () => {
  it('show a deadline to interceptors', async () => {
    const timed = new Set<string | undefined>();
    const record: ServerInterceptor = ({ path }, call) => {
      if (Number.isFinite(Number(call.getDeadline()))) timed.add(path.split('/').at(-1));
      return new ServerInterceptingCall(call);
    };
    const cluster = await startLocalCluster(1, { serverInterceptors: [record] });
    const clerk = new Clerk({ endpoints: cluster.endpoints });
    try {
      await clerk.put('k', 'a');
      await clerk.append('k', 'b');
      await clerk.putHash('k', await clerk.get('k'));
    } finally {
      await clerk.close();
      await cluster.close();
    }
    expect([...timed]).to.include.members(['Put', 'Append', 'Get', 'PutHash']);
  });

  it('retry the writes of a stream, in the same session', async () => {
    const lost = callError({ code: 'UNAVAILABLE', reason: 'OUTCOME_UNKNOWN' });
    const { attempts, streamed } = await attemptsOf([lost, lost], (clerk) =>
      Promise.all([clerk.put('a', ''), clerk.put('b', '')]),
    );
    expect(attempts).to.have.members(['1.1', '1.2', '1.1', '1.2']);
    expect(streamed).to.equal(2);
  });

  it('reveal a prefix that needs a session of its own', async () => {
    const held = Object.assign(rateExceeded('held/'), { retryAfterMs: 1 });
    const { attempts } = await attemptsOf([held], async (clerk) => {
      for (const key of ['held/a', 'held/b', 'other']) await clerk.put(key, '');
    });
    expect(attempts).to.deep.equal(['1.1', '1.1', '2.1', '3.1']);
  });
});
