import { expect } from 'chai';
import { setImmediate } from 'node:timers/promises';
import { encodeCommand } from '../../src/state/codec/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { session, writeCommand } from '../support/commands.js';

const heapBytes = (): number => {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed;
};

/** Puts random text, because V8 could share the memory of equal values. */
class Writer {
  readonly state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  #sequence = 0;

  constructor() {
    this.state.apply(0, [encodeCommand({ kind: 'open-session', idOffset: 0 })]);
  }

  put(count: number, keyOf: (index: number) => string): void {
    for (let index = 0; index < count; index += 1) {
      this.write('put', keyOf(index), String(Math.random()).padStart(100, 'v'));
    }
  }

  write(kind: 'put' | 'append', key: string, value: string): void {
    this.#sequence += 1;
    const write = writeCommand(session(1, this.#sequence, this.#sequence - 1), kind, key, value);
    this.state.apply(this.#sequence, [encodeCommand(write)]);
  }
}

describe('the memory of the store', () => {
  it('is at most 350 bytes for a key of 39 bytes with a value of 100', () => {
    const before = heapBytes();
    const writer = new Writer();
    writer.put(200_000, (index) => `item/${String(index).padStart(34, '0')}`);
    expect((heapBytes() - before) / 200_000).to.be.below(350);
    expect(writer.state.store.size).to.equal(200_000);
  });

  it('does not grow while keys are overwritten', () => {
    const writer = new Writer();
    const overwrite = () => writer.put(200_000, (index) => `key ${index % 1000}`);
    overwrite();
    const before = heapBytes();
    overwrite();
    expect(heapBytes() / before).to.be.below(1.05);
  });

  it('holds one text for all gets of a long value, and only while their results are held', async () => {
    const writer = new Writer();
    const value = '€'.repeat(250_000);
    const textBytes = 2 * value.length;
    const keys = Array.from({ length: 20 }, (_, index) => `key ${index}`);
    const get = (key: string) => writer.state.store.get({ kind: 'get', key });
    for (const key of keys) writer.write('put', key, value);
    const before = heapBytes();
    const results = Array.from({ length: 10 }, () => keys.map(get));
    expect(heapBytes() - before).to.be.below(1.5 * keys.length * textBytes);
    expect(results[9]![0]).to.deep.equal({ kind: 'get', value, found: true });
    results.length = 0;
    await setImmediate();
    expect(heapBytes() - before).to.be.below(0.25 * keys.length * textBytes);
  });

  it('shares no result between two versions of a long value', () => {
    const writer = new Writer();
    const value = 'é'.repeat(100_000);
    const get = () => writer.state.store.get({ kind: 'get', key: 'long' });
    writer.write('put', 'long', value);
    const first = get();
    writer.write('append', 'long', '!');
    expect([first, get()].map((result) => 'value' in result && result.value.at(-1))).to.deep.equal([
      'é',
      '!',
    ]);
  });
});
