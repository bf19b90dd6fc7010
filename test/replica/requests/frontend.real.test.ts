import { expect } from 'chai';
import type { CalledReplica } from '../../../src/api/call/call.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { KeyValueFrontend } from '../../../src/replica/requests/frontend.js';
import { RequestQueue } from '../../../src/replica/queue/request-queue.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { initialAdministration } from '../../../src/state/administration.js';
import { decodeCommand } from '../../../src/state/parts/command.js';
import { defaultRequestLimits, defaultSessionParameters } from '../../../src/state/limits.js';
import {
  clientId,
  postponed,
  type Command,
  type Request,
  type Result,
} from '../../../src/state/operation.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { session } from '../../support/commands.js';
import { execute } from '../../support/execute.js';
import { rejection } from '../../support/rejection.js';

const { signal } = new AbortController();

const view = () => new ReadView(undefined, realClock);

/** A frontend on a log that answers each command with the output of `answer`. */
const frontendOn = (answer: (command: Command) => Result | LogError): CalledReplica => ({
  administration: initialAdministration,
  voting: undefined,
  requestLimits: defaultRequestLimits,
  view,
  queue: new RequestQueue({ clock: realClock }),
  frontend: new KeyValueFrontend({
    log: {
      propose: ({ command: bytes }) => {
        const result = answer(decodeCommand(bytes));
        return result instanceof LogError ? Promise.reject(result) : Promise.resolve(result);
      },
      readBarrier: () => Promise.resolve(),
    },
    parameters: defaultSessionParameters,
    view,
    reads: () => 'barrier',
    read: () => ({ kind: 'get', value: '', found: false }),
    clusterId: () => 'red',
    clock: realClock,
    random: seededRandom(1),
    closing: signal,
  }),
});

const put = (sequence?: number): Request => ({
  kind: 'operation',
  operation: { kind: 'put', key: 'k', value: 'v' },
  session: sequence === undefined ? undefined : session(1, sequence),
});

describe('KeyValueFrontend', () => {
  it('reports an unknown outcome as UNAVAILABLE only if a retry is safe', async () => {
    const frontend = frontendOn(({ kind }) =>
      kind === 'open-session'
        ? { kind: 'session-opened', clientId: clientId(1) }
        : new LogError({ kind: 'outcome-unknown', stage: 'proposed' }),
    );
    const codeOf = async (request: Request) => {
      const { code, reason } = await rejection(execute(frontend, request, signal), CallError);
      return [code, reason];
    };
    expect(await codeOf(put(1))).to.deep.equal(['UNAVAILABLE', 'OUTCOME_UNKNOWN']);
    expect(await codeOf({ kind: 'close-session', clientId: clientId(1) })).to.deep.equal([
      'UNAVAILABLE',
      'OUTCOME_UNKNOWN',
    ]);
    expect(await codeOf(put())).to.deep.equal(['DEADLINE_EXCEEDED', 'OUTCOME_UNKNOWN']);
  });

  it('refuses a request for another cluster, and names both', async () => {
    const frontend = frontendOn(() => ({ kind: 'put' }));
    const error = await rejection(execute(frontend, put(1), signal, 'blue'), CallError);
    expect(error).to.include({ code: 'FAILED_PRECONDITION', reason: 'WRONG_CLUSTER', clusterId: 'red' });
    expect(error.message).to.include('red').and.include('blue');
    for (const clusterId of ['red', undefined]) {
      expect(await execute(frontend, put(1), signal, clusterId)).to.deep.equal({ kind: 'put' });
    }
  });

  for (const refusal of ['expired', 'never-issued'] as const) {
    it(`opens another session for writes without one if its session is ${refusal}`, async () => {
      const offsets: number[] = [];
      const frontend = frontendOn((command) => {
        if (command.kind === 'open-session') {
          offsets.push(command.idOffset);
          return { kind: 'session-opened', clientId: clientId(offsets.length) };
        }
        const isFirst = command.kind === 'write' && command.session?.clientId === 1;
        return isFirst ? { kind: 'refused', refusal, detail: '' } : { kind: 'put' };
      });
      expect(await execute(frontend, put(), signal)).to.deep.equal({ kind: 'put' });
      expect(new Set(offsets)).to.have.lengthOf(2);
      expect(Math.min(...offsets)).to.be.above(0);
    });
  }
});

describe('a postponed write', () => {
  it('has an unknown outcome if it has a session and its next proposal is rejected', async () => {
    const answers = [postponed, postponed, new LogError({ kind: 'not-leader', hint: undefined })];
    const replica = frontendOn(() => answers.shift()!);
    expect(await rejection(execute(replica, put(1), signal), CallError)).to.include({
      reason: 'OUTCOME_UNKNOWN',
    });
    expect(answers).to.deep.equal([]);
  });
});
