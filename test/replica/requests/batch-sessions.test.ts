import { expect } from 'chai';
import { setImmediate as turn } from 'node:timers/promises';
import { ServerSession } from '../../../src/replica/requests/server-session.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { limits } from '../../../src/replicated-log/limits.js';
import { ProposalQueue, submit, type Proposal } from '../../../src/replicated-log/proposals.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { decodeCommand, encodeCommand } from '../../../src/state/parts/command.js';
import {
  encodeWrite,
  type EncodedStoreOperation,
  type EncodedWrite,
} from '../../../src/state/codec/encoded-write.js';
import { encodeIssuer } from '../../../src/state/codec/issuer.js';
import { encodeStoreOperation } from '../../../src/state/codec/store-wire.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { clientId, type Result } from '../../../src/state/operation.js';
import { stateVersions } from '../../../src/state/versions.js';
import { install, chunksOf } from '../../support/key-value-states.js';
import { rejection } from '../../support/rejection.js';

/** A server's session, a queue and a state, between which the test decides the order and the copies of batches. */
class Batches {
  state: KeyValueStateMachine;
  readonly queue = new ProposalQueue<Result>();
  readonly #session: ServerSession;

  constructor(
    private readonly parameters = defaultSessionParameters,
    initialStateVersion = stateVersions.maximum,
  ) {
    this.state = new KeyValueStateMachine({ sessionParameters: parameters, initialStateVersion });
    this.#session = new ServerSession({
      log: {
        propose: (proposed) =>
          decodeCommand(proposed.command).kind === 'open-session'
            ? Promise.resolve(this.apply([proposed.command])[0]!)
            : submit(this.queue, proposed, () => undefined),
      },
      parameters,
      sharesSequences: this.state.version.numbersBatches,
      random: seededRandom(1),
      closing: new Cancellation(),
    });
  }

  get value() {
    return this.state.versions.get('k')?.value;
  }

  write(write: EncodedStoreOperation) {
    return this.#session.write(write, new Cancellation());
  }

  append(value: string, more: Partial<EncodedWrite> = {}, signal = new Cancellation()) {
    return this.#session.write({ ...encodeWrite({ kind: 'append', key: 'k', value }), ...more }, signal);
  }

  /** Returns the next batch, after appending each letter. */
  async take(letters = '') {
    for (const letter of letters) void this.append(letter);
    await turn();
    return this.queue.takeBatch();
  }

  apply(commands: Uint8Array[]) {
    for (const command of commands) this.state.check(command);
    return this.state.apply((this.state.applied ?? -1) + 1, commands);
  }

  decide(...batches: Proposal<Result>[][]) {
    for (const batch of batches)
      this.apply(batch.map(({ command }) => command)).forEach((result, index) =>
        batch[index]!.settle({ result }),
      );
  }

  reload() {
    this.state = install(
      new KeyValueStateMachine({ sessionParameters: this.parameters }),
      chunksOf(this.state),
    );
  }
}

describe('writes without a session', () => {
  it('take one sequence number for a batch, and run once in any order of its copies', async () => {
    const batches = new Batches();
    const [one, two] = [await batches.take('abc'), await batches.take('de')];
    batches.decide(two, one);
    expect([...batches.state.sessions.view().entries()].map((entry) => entry.replies().length)).to.deep.equal(
      [2],
    );
    batches.reload();
    batches.decide(one, two);
    batches.decide(await batches.take('f'), one, two);
    expect(batches.value).to.equal('deabcf');
  });

  it('are proposed again if a whole window of batches has overtaken theirs', async () => {
    const batches = new Batches();
    const late = await batches.take('ab');
    for (let count = 0; count < defaultSessionParameters.sequenceWindow; count += 1)
      batches.decide(await batches.take('.'));
    batches.decide(late);
    expect(batches.value).not.to.include('a');
    batches.decide(await batches.take(), late);
    expect(batches.value?.replaceAll('.', '')).to.equal('ab');
  });

  it('are proposed in one new session if theirs has ended', async () => {
    const batches = new Batches();
    const first = await batches.take('abc');
    batches.apply([
      encodeCommand({ kind: 'close-session', clientId: clientId(batches.state.sessions.firstClientId) }),
    ]);
    batches.decide(first);
    batches.decide(await batches.take(), first);
    expect([batches.value, batches.state.sessions.size]).to.deep.equal(['abc', 1]);
  });

  it('run if the first of them is cancelled in the queue, or has an old fence', async () => {
    const batches = new Batches();
    const steps = [
      { kind: 'begin', compactRevision: 0 },
      { kind: 'finish', auth: initialAuth },
    ] as const;
    batches.apply(
      steps.map((action, index) => encodeCommand({ kind: 'import', run: 'r', number: index + 1, action })),
    );
    const signal = new Cancellation();
    const cancelled = rejection(batches.append('a', {}, signal), LogError);
    const fenced = batches.append('b');
    void batches.append('c', {
      issuer: encodeIssuer({ fence: batches.state.administration.fence, user: '' }),
    });
    await turn();
    signal.abort();
    const batch = await batches.take();
    batches.decide(batch, batch);
    expect(batches.value).to.equal('c');
    expect((await cancelled).failure.kind).to.equal('cancelled');
    expect(await fenced).to.include({ refusal: 'rights-changed' });
  });

  it('are not refused by the limit of recorded responses, which a later copy could pass', async () => {
    const batches = new Batches({ ...defaultSessionParameters, sessionRepliesLimitBytes: 1 });
    batches.decide(await batches.take('a'), await batches.take('b'));
    expect(batches.value).to.equal('ab');
  });

  it('keep their request ids when the state version rises, and get their results from a snapshot by them', async () => {
    const batches = new Batches(defaultSessionParameters, 10);
    const success = [{ kind: 'put', key: 'k', value: 'v', lease: undefined, keepsLease: false }] as const;
    const write = {
      ...encodeStoreOperation({ kind: 'transaction', transaction: { compares: [], success, failure: [] } }),
      requestId: 'id',
    };
    const first = batches.write(write);
    batches.decide(await batches.take());
    batches.apply([encodeCommand({ kind: 'raise-version', stateVersion: 11 })]);
    const upgraded = new Batches();
    upgraded.state = batches.state;
    const second = upgraded.write(write);
    const batch = await upgraded.take();
    expect(batches.state.recordedResult(batch[0]!.command)).to.deep.equal(await first);
    upgraded.decide(batch);
    expect(await second).to.deep.equal(await first);
  });

  it('leave room for the session in a full batch', async () => {
    const batches = new Batches();
    // Each command has exactly half of the bytes of a batch.
    for (const letter of 'ab') void batches.append(letter.repeat(limits.batchBytes / 2 - 11));
    const batch = await batches.take();
    expect([batch.length, batches.queue.bytes]).to.deep.equal([1, limits.batchBytes / 2]);
  });

  it('do not run outside of their batch, or before state version 11', async () => {
    const batches = new Batches();
    const [first, second] = (await batches.take('ab')).map(({ command }) => command);
    batches.apply([first!]);
    batches.apply([second!]);
    const earlier = new Batches(defaultSessionParameters, 10);
    await earlier.take('x');
    earlier.apply([first!, second!]);
    expect([batches.value, earlier.value]).to.deep.equal(['a', undefined]);
  });
});
