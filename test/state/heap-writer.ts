import { encodeCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { session, writeCommand } from '../support/commands.js';

export const heapBytes = (): number => {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed;
};

/** Puts random text, because V8 could share the memory of equal values. */
export class Writer {
  readonly state = new KeyValueStateMachine({
    sessionParameters: defaultSessionParameters,
    // The usual history would take longer to fill than the tests run.
    usedHistoryLimitBytes: 1024 * 1024,
  });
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

export function measureKeys(count: number) {
  const before = heapBytes();
  const writer = new Writer();
  writer.put(count, (index) => `item/${String(index).padStart(34, '0')}`);
  return { bytesPerKey: (heapBytes() - before) / count, keys: writer.state.store.size };
}
