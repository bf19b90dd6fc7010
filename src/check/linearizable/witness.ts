import type { WriteOperation } from '../../state/operation.js';
import { KeyModel, type KeyOperation } from './model.js';
import { missingState, StateTable, type State } from './state-table.js';
import type { TimedOperation } from './timed-operations.js';

/** Position of a write in the order reported by the store; undefined if the store did not apply it. */
export type WitnessOrder = (write: WriteOperation) => number | undefined;

interface PendingOperation {
  readonly timed: TimedOperation;
  readonly operation: KeyOperation;
}

/**
 * Checks in one pass whether the writes are legal in the order reported by the store. An order that is legal proves
 * linearizability; otherwise nothing follows, and the caller must search.
 */
export function matchesWitnessOrder(
  operations: readonly TimedOperation[],
  witnessOrder: WitnessOrder,
): boolean {
  const model = new KeyModel(new StateTable());
  const pending = operations.map((timed) => ({
    timed,
    operation: model.operation(timed.entry.operation, timed.answer),
  }));
  const applied = pending.flatMap((write) => {
    const { operation } = write.timed.entry;
    const at = operation.kind === 'get' ? undefined : witnessOrder(operation);
    return at === undefined ? [] : [{ write, at }];
  });
  const writes = applied.sort((one, other) => one.at - other.at).map(({ write }) => write);
  const gets = pending.filter(({ operation }) => operation.kind === 'get');
  const isComplete = pending.every(
    (one) => one.timed.end === Infinity || one.operation.kind === 'get' || writes.includes(one),
  );
  return isComplete && new WitnessReplay(model, gets, writes).isLegal();
}

/** Runs the operations one at a time against the model. */
class WitnessReplay {
  readonly #model: KeyModel;
  readonly #writes: readonly PendingOperation[];
  /** Operations that have not run yet, sorted by end. */
  readonly #remaining: Set<PendingOperation>;
  readonly #gets: Set<PendingOperation>;
  #state: State = missingState;

  constructor(model: KeyModel, gets: readonly PendingOperation[], writes: readonly PendingOperation[]) {
    this.#model = model;
    this.#writes = writes;
    this.#remaining = new Set([...gets, ...writes].sort((one, other) => one.timed.end - other.timed.end));
    this.#gets = new Set(gets);
  }

  isLegal(): boolean {
    this.#runGets();
    for (const write of this.#writes) {
      if (!this.#mayRun(write)) return false;
      this.#state = this.#model.after(this.#state, write.operation);
      this.#remaining.delete(write);
      this.#runGets();
    }
    return this.#gets.size === 0;
  }

  /** Gets have no effect, so each runs as early as possible. */
  #runGets(): void {
    for (let hasRun = true; hasRun;) {
      hasRun = false;
      for (const get of this.#gets) {
        if (!this.#mayRun(get)) continue;
        this.#gets.delete(get);
        this.#remaining.delete(get);
        hasRun = true;
      }
    }
  }

  /** The operation must have been called before the earliest remaining end, and the model must allow its answer. */
  #mayRun({ timed, operation }: PendingOperation): boolean {
    const [first] = this.#remaining;
    return timed.call <= (first?.timed.end ?? Infinity) && this.#model.allows(this.#state, operation);
  }
}
