import { expect } from 'chai';
import { encodeCommand } from '../../../src/state/parts/command.js';
import {
  defaultSessionParameters,
  highestRequestLimits,
  valueLimitBytes,
} from '../../../src/state/limits.js';
import { stateVersionOf, stateVersions } from '../../../src/state/versions.js';
import type { Command, Session } from '../../../src/state/operation.js';
import { chunkLimitBytes } from '../../../src/state/chunks/format.js';
import { decodeChunk, encodeChunk } from '../../../src/state/snapshot/wire.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import type { TransactionOperation } from '../../../src/state/mvcc/transaction.js';
import { named, session, writeCommand } from '../../support/commands.js';
import { applyNext, digestHex, install } from '../../support/key-value-states.js';

const newMachine = (initialStateVersion: number = stateVersions.maximum) =>
  new KeyValueStateMachine({ sessionParameters: defaultSessionParameters, initialStateVersion });

/** A state with one session, which receives only commands that a replica would propose. */
class State {
  readonly machine;
  #sequence = 0;

  constructor(stateVersion?: number) {
    this.machine = newMachine(stateVersion);
    applyNext(this.machine, { kind: 'open-session', idOffset: 0 });
  }

  apply(commandOf: (next: Session) => Command): void {
    this.#sequence += 1;
    const command = commandOf(session(1, this.#sequence, this.#sequence - 1));
    const bytes = encodeCommand(command);
    this.machine.check(bytes);
    expect(bytes.length).to.be.at.most(highestRequestLimits.bytes);
    expect(applyNext(this.machine, command).kind).not.to.equal('refused');
  }

  /** Returns the chunks of a snapshot, after checking that they restore this state. */
  saved(): Uint8Array[] {
    const chunks: Uint8Array[] = [];
    for (const chunk of this.machine.snapshot().chunks()) {
      expect(chunks.push(chunk), 'number of chunks').to.be.below(200);
    }
    expect(digestHex(install(newMachine(), chunks))).to.equal(digestHex(this.machine));
    return chunks;
  }
}

const transactionOf = (success: readonly TransactionOperation[]) => ({
  kind: 'transaction' as const,
  transaction: { compares: [], success, failure: [] },
});

const storeWrite =
  (...operations: TransactionOperation[]) =>
  (next: Session): Command => ({ kind: 'store-write', session: next, operation: transactionOf(operations) });

const put = (key: string, value: string) =>
  storeWrite({ kind: 'put', key, value, lease: undefined, keepsLease: false });

describe('a snapshot at the limits of the state', () => {
  for (
    let version: number = stateVersions.minimum;
    !stateVersionOf(version).hasVersionedStore;
    version += 1
  ) {
    it(`separates the keys of state version ${version}, which share one revision after the upgrade`, () => {
      const state = new State(version);
      const keys = Array.from({ length: 1200 }, (_, index) => `key ${index}`);
      const valueOf = (index: number) =>
        index % 400 < 2 ? 'l'.repeat(300_000) : index % 7 === 0 ? '' : 'v'.repeat(1000);
      for (const [index, key] of keys.entries())
        state.apply((next) => writeCommand(next, 'put', key, valueOf(index)));
      applyNext(state.machine, { kind: 'raise-version', stateVersion: stateVersions.maximum });
      expect(state.saved()).to.have.length.above(10);

      // The converted versions now cross the chunk boundaries among the superseded ones.
      for (const key of keys) state.apply(put(key, 'new'));
      expect(state.saved()).to.have.length.above(10);
    });
  }

  const longKeys = [
    [chunkLimitBytes - 1000, 0],
    [chunkLimitBytes - 1000, valueLimitBytes],
    [chunkLimitBytes - 81, 1000],
    [chunkLimitBytes - 80, 1],
    [chunkLimitBytes, 0],
    [2 * chunkLimitBytes, 600_000],
    [highestRequestLimits.bytes - 100, 10],
    [1, highestRequestLimits.bytes - 100],
    [chunkLimitBytes / 2 - 100, 5 * valueLimitBytes],
    [chunkLimitBytes / 2, 5 * valueLimitBytes],
  ] as const;
  for (const [keyBytes, valueBytes] of longKeys) {
    it(`holds keys of ${keyBytes} bytes with values of ${valueBytes} bytes`, () => {
      const state = new State();
      const [one, other] = ['a', 'b'].map((letter) => letter.padEnd(keyBytes, 'key')) as [string, string];
      for (const key of [one, other, 'c', one]) state.apply(put(key, 'v'.repeat(valueBytes)));
      state.apply(storeWrite({ kind: 'delete', range: { key: other, end: undefined } }));
      state.saved();
    });
  }

  it('holds the response to a PutHash of a value that only the etcd API can write', () => {
    const state = new State();
    state.apply(put('key', 'v'.repeat(highestRequestLimits.bytes - 100)));
    state.apply((next) => named(writeCommand(next, 'put-hash', 'key', ''), 'request'));
    state.saved();
  });

  it('holds the response to a transaction with more nested ones than a chunk has bytes', () => {
    const nested = [17, 24, 26, 26].reduce<TransactionOperation>(
      (inner, count) => transactionOf(Array<TransactionOperation>(count).fill(inner)),
      transactionOf([]),
    );
    const state = new State();
    state.apply((next) => named(storeWrite(nested)(next), 'request'));
    state.saved();
  });

  it('is refused if the start of a key has no version, or exceeds the limit of keys', () => {
    const state = new State();
    state.apply(put('k'.repeat(chunkLimitBytes), ''));
    const chunks = state.saved();
    const at = chunks.findIndex((chunk) => decodeChunk(chunk).kind === 'key-start');
    const [before, start] = [chunks.slice(0, at), chunks[at]!];
    const load = (damaged: Uint8Array[]) => () => install(newMachine(), damaged);
    expect(load([...before, start, chunks.at(-1)!])).to.throw('footer after the start of a key');
    expect(load([...before, ...Array<Uint8Array>(41).fill(start)])).to.throw('it has a key of');
    expect(load([...before, encodeChunk({ kind: 'key-start', text: '' })])).to.throw('a chunk is empty');
  });
});
