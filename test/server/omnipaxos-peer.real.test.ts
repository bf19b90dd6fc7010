import { expect } from 'chai';
import { DecisionStream, type Decision } from '../../src/server/omnipaxos-peer.js';
import { rejection } from '../support/rejection.js';

/** A log that grows and is compacted. */
class GrowingLog {
  floor = 0;
  readonly #values: Uint8Array[] = [];

  push(...texts: readonly string[]): void {
    this.#values.push(...texts.map((text) => Buffer.from(text)));
  }

  decided(slot: number): Uint8Array | undefined {
    return slot < this.floor ? undefined : this.#values[slot];
  }
}

const show = ({ slot, value }: Decision): string => `${slot}: ${Buffer.from(value).toString()}`;

async function readAll(decisions: AsyncIterable<Decision>, into: string[]): Promise<void> {
  for await (const decision of decisions) into.push(show(decision));
}

/** Runs all pending callbacks. */
const turn = () => new Promise((resolve) => setImmediate(resolve));

describe('the apply stream of an OmniPaxos peer', () => {
  let log: GrowingLog;
  let decisions: DecisionStream;

  beforeEach(() => {
    log = new GrowingLog();
    decisions = new DecisionStream(log);
  });

  it('delivers earlier and later decisions in order and once to every reader', async () => {
    log.push('a', 'b');
    const [first, second]: [string[], string[]] = [[], []];
    const readers = [readAll(decisions.read(), first), readAll(decisions.read({ from: 1 }), second)];
    await turn();
    expect(first).to.deep.equal(['0: a', '1: b']);
    log.push('c');
    decisions.notify();
    decisions.notify();
    await turn();
    log.push('d', 'e');
    decisions.notify();
    await turn();
    decisions.close();
    await Promise.all(readers);
    expect(first).to.deep.equal(['0: a', '1: b', '2: c', '3: d', '4: e']);
    expect(second).to.deep.equal(first.slice(1));
  });

  it('delivers values decided while the reader is busy', async () => {
    log.push('a');
    const reader = decisions.read();
    expect((await reader.next()).value).to.include({ slot: 0 });
    log.push('b');
    decisions.notify();
    expect((await reader.next()).value).to.include({ slot: 1 });
  });

  it('ends current and later iterations when it is closed', async () => {
    const received: string[] = [];
    const reading = readAll(decisions.read(), received);
    await turn();
    decisions.close();
    await reading;
    log.push('too late');
    await readAll(decisions.read(), received);
    expect(received).to.deep.equal([]);
  });

  it('ends only the iteration whose signal aborts', async () => {
    const controller = new AbortController();
    const [ended, going]: [string[], string[]] = [[], []];
    const reading = readAll(decisions.read({ signal: controller.signal }), ended);
    const other = readAll(decisions.read(), going);
    await turn();
    controller.abort();
    await reading;
    log.push('a');
    decisions.notify();
    await turn();
    expect([ended, going]).to.deep.equal([[], ['0: a']]);
    decisions.close();
    await other;
  });

  it('throws the error that closed the peer in current and later iterations', async () => {
    const failure = new Error('the disk is gone');
    const reading = readAll(decisions.read(), []);
    await turn();
    decisions.close({ error: failure });
    decisions.close();
    expect(await rejection(reading, Error)).to.equal(failure);
    expect(await rejection(readAll(decisions.read(), []), Error)).to.equal(failure);
  });

  it('throws instead of skipping compacted slots', async () => {
    log.push('a', 'b', 'c');
    log.floor = 2;
    const error = await rejection(readAll(decisions.read({ from: 1 }), []), RangeError);
    expect(error.message).to.equal(
      'slot 1 is compacted; the first available slot is 2: read from there, with the state through 1',
    );
    expect((await decisions.read({ from: 2 }).next()).value).to.include({ slot: 2 });
  });
});
