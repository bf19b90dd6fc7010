import { setMaxListeners } from 'node:events';
import { expect } from 'chai';
import type { ProposedCommand } from '../../../src/replicated-log/replicated-log.js';
import { decodeCommand } from '../../../src/state/parts/command.js';
import { encodeWrite } from '../../../src/state/codec/encoded-write.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { clientId, type Result } from '../../../src/state/operation.js';
import { ServerSession } from '../../../src/replica/requests/server-session.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { rejection } from '../../support/rejection.js';

const { signal } = new AbortController();
setMaxListeners(0, signal);
const window = defaultSessionParameters.sequenceWindow;
const put = (value: string) => encodeWrite({ kind: 'put', key: 'k', value });

/** A log that answers writes only when the test asks for it. */
class HeldLog {
  readonly held: { readonly value: string; readonly answer: () => void }[] = [];

  readonly propose = ({ command: bytes }: ProposedCommand): Promise<Result> => {
    const command = decodeCommand(bytes);
    if (command.kind !== 'write') return Promise.resolve({ kind: 'session-opened', clientId: clientId(1) });
    return new Promise((resolve) => {
      this.held.push({ value: command.operation.value, answer: () => resolve({ kind: 'put' }) });
    });
  };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

describe('ServerSession', () => {
  let log: HeldLog;
  let session: ServerSession;

  beforeEach(() => {
    log = new HeldLog();
    session = new ServerSession({
      log,
      parameters: defaultSessionParameters,
      random: seededRandom(1),
      closing: signal,
    });
  });

  it('proposes writes beyond the window of its session later, in order of arrival', async () => {
    const values = Array.from({ length: 3 * window }, (_, index) => String(index));
    const writes = values.map((value) => session.write(put(value), signal));
    await turn();
    expect(log.held).to.have.lengthOf(window);
    for (let answered = 0; answered < values.length; answered += 1) {
      log.held[answered]!.answer();
      await turn();
    }
    await Promise.all(writes);
    expect(log.held.map(({ value }) => value)).to.deep.equal(values);
  });

  it('sends a write in further sessions until one is still open when it is applied', async () => {
    const refusals = ['expired', 'never-issued', 'expired'] as const;
    let attempts = 0;
    const propose = ({ command: bytes }: ProposedCommand): Promise<Result> => {
      if (decodeCommand(bytes).kind !== 'write')
        return Promise.resolve({ kind: 'session-opened', clientId: clientId(attempts + 1) });
      const refusal = refusals[attempts];
      attempts += 1;
      return Promise.resolve(
        refusal === undefined ? { kind: 'put' } : { kind: 'refused', refusal, detail: '' },
      );
    };
    const options = { parameters: defaultSessionParameters, random: seededRandom(1), closing: signal };
    const crowded = new ServerSession({ ...options, log: { propose } });
    expect(await crowded.write(put('v'), signal)).to.deep.equal({ kind: 'put' });
    expect(attempts).to.equal(4);
  });

  it('never proposes a write that was cancelled while it waited', async () => {
    const answered = Array.from({ length: window }, () => session.write(put('first'), signal));
    const impatient = new AbortController();
    const cancelled = session.write(put('cancelled'), impatient.signal);
    const last = session.write(put('last'), signal);
    await turn();
    impatient.abort();
    expect((await rejection(cancelled, LogError)).failure).to.deep.equal({ kind: 'cancelled' });
    for (const { answer } of log.held) answer();
    await Promise.all(answered);
    expect(log.held.at(-1)?.value).to.equal('last');
    log.held.at(-1)?.answer();
    await last;
    expect(log.held).to.have.lengthOf(window + 1);
  });

  it('refuses writes while 64 MiB wait, and accepts them again afterwards', async () => {
    const large = put('x'.repeat(1024 * 1024));
    const running = Array.from({ length: window }, () => session.write(put('small'), signal));
    await turn();
    const impatient = new AbortController();
    setMaxListeners(0, impatient.signal);
    const waiting = Array.from({ length: 63 }, () =>
      rejection(session.write(large, impatient.signal), LogError),
    );
    const refused = await rejection(session.write(large, signal), CallError);
    expect(refused).to.include({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 50 });
    impatient.abort();
    await Promise.all(waiting);
    const accepted = session.write(large, signal);
    for (const { answer } of log.held) answer();
    await Promise.all(running);
    await turn();
    log.held.at(-1)?.answer();
    expect(await accepted).to.deep.equal({ kind: 'put' });
  });
});
