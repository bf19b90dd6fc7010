import { chainHash } from '../../state/texts/fnv.js';
import type { Operation } from '../../state/operation.js';
import type { Answer } from '../history/history.js';
import { emptyState, impossibleState, missingState, type State, type StateTable } from './state-table.js';

/** An operation on one key, with the state it read and the state it wrote as far as its answer reveals them. */
export type KeyOperation =
  /** `reads` is the observed state, which may be missing. */
  | { readonly kind: 'get'; readonly reads: State }
  | { readonly kind: 'put'; readonly writes: State }
  | { readonly kind: 'append'; readonly suffix: string }
  /** `reads` and `writes` are undefined if the operation was not answered. */
  | {
      readonly kind: 'put-hash';
      readonly value: string;
      readonly reads: State | undefined;
      readonly writes: State | undefined;
    };

/**
 * Sequential specification of one key: a register that is initially missing. Get returns the value, or "" with
 * `found` false. Put replaces the value, Append extends it, and PutHash replaces it by the hash of the previous and
 * the new value and returns the previous one.
 */
export class KeyModel {
  readonly #states: StateTable;

  constructor(states: StateTable) {
    this.#states = states;
  }

  /** @param answer undefined if the operation was not answered */
  operation(operation: Operation, answer: Answer | undefined): KeyOperation {
    switch (operation.kind) {
      case 'get':
        return { kind: 'get', reads: this.#readByGet(answer) };
      case 'put':
        return { kind: 'put', writes: this.#states.of(operation.value) };
      case 'append':
        return { kind: 'append', suffix: operation.value };
      case 'put-hash': {
        const { value } = operation;
        if (answer?.kind !== 'put-hash') {
          return { kind: 'put-hash', value, reads: undefined, writes: undefined };
        }
        const reads = this.#states.of(answer.previousValue);
        const writes = this.#states.of(chainHash(answer.previousValue, value));
        return { kind: 'put-hash', value, reads, writes };
      }
    }
  }

  /** Whether the operation can return its answer in this state. */
  allows(state: State, operation: KeyOperation): boolean {
    switch (operation.kind) {
      case 'get':
        return operation.reads === state;
      case 'put':
      case 'append':
        return true;
      case 'put-hash': {
        // PutHash returns "" both for a missing key and for an empty value.
        const previous = state === missingState ? emptyState : state;
        return operation.reads === undefined || operation.reads === previous;
      }
    }
  }

  /** Returns the state after the operation. */
  after(state: State, operation: KeyOperation): State {
    switch (operation.kind) {
      case 'get':
        return state;
      case 'put':
        return operation.writes;
      case 'append':
        return this.#states.append(state, operation.suffix);
      case 'put-hash':
        return operation.writes ?? this.#states.of(chainHash(this.#states.text(state), operation.value));
    }
  }

  #readByGet(answer: Answer | undefined): State {
    if (answer?.kind !== 'get') return impossibleState;
    if (answer.found) return this.#states.of(answer.value);
    return answer.value === '' ? missingState : impossibleState;
  }
}
