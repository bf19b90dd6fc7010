import type { HistoryEntry } from '../history/history.js';
import { itemAt, numberAt } from './arrays.js';
import type { Budget, ExhaustedLimit } from './budget.js';
import { Candidates, noOperation, type OperationList } from './candidates.js';
import {
  addKnownHashes,
  candidateWritersOf,
  HashInputs,
  observedValue,
  writesUnknownHash,
  type CandidateWriters,
} from './candidate-writers.js';
import { KeyModel, type KeyOperation } from './model.js';
import { equivalentPendingWrites, observedPrecedence, unobservedWrites } from './pruning.js';
import { LinearizedSet, SeenStates } from './seen-states.js';
import { missingState, StateTable, type State } from './state-table.js';
import type { TimedOperation } from './timed-operations.js';

export type SearchResult =
  | {
      readonly kind: 'order';
      readonly order: readonly HistoryEntry[];
      /** Value of the key after the first `count` operations; undefined if it is missing. */
      readonly valueAfter: (count: number) => string | undefined;
    }
  | { readonly kind: 'no-order' }
  /** `linearized` is the number of answered operations in the longest order tried. */
  | { readonly kind: 'out-of-budget'; readonly exhausted: ExhaustedLimit; readonly linearized: number };

/** A linearized operation with the data needed to undo it. */
interface Step {
  readonly operation: number;
  readonly stateBefore: State;
  readonly awaitedObservation: boolean;
  readonly unobservedHashesBefore: number;
  readonly wasHidden: boolean;
  /** Whether alternatives at this position can be skipped. */
  readonly isFinal: boolean;
}

/** Constraints for the next write. */
interface Position {
  /** The earliest end among the remaining operations. */
  readonly end: number;
  /** The unobserved write that may run next, or `noOperation`. */
  readonly unobserved: number;
}

/** Number of upcoming observations checked against each state. */
const observationsAhead = 8;

/** Orders that a search may skip. */
export interface SearchRules {
  /** Whether an unanswered PutHash may produce the same hash as another one by a collision. */
  readonly allowsHashCollisions: boolean;
  /** Maximum number of consecutive unanswered PutHashes whose results are not observed. */
  readonly unobservedHashLimit: number;
  /**
   * Whether unobserved writes are grouped right before a Put. This excludes no linearizable history unless an
   * unanswered PutHash has hashed one of them.
   */
  readonly groupsUnobservedWrites: boolean;
}

/** Skips no order. */
export const exhaustiveRules: SearchRules = {
  allowsHashCollisions: true,
  unobservedHashLimit: Infinity,
  groupsUnobservedWrites: false,
};

/**
 * Searches for a linearization of the operations on one key: an order that the model allows, that contains every
 * answered operation, and that respects real time. Uses the algorithm of Wing and Gong with Lowe's memoization.
 * docs/internals/checker.md describes the pruning and why it is sound.
 */
export class Search {
  readonly #operations: readonly TimedOperation[];
  readonly #budget: Budget;
  readonly #states = new StateTable();
  readonly #model = new KeyModel(this.#states);
  readonly #keyOperations: readonly KeyOperation[];
  /** By write with unknown outcome, the previous equivalent one. */
  readonly #equivalentWrites: readonly number[];

  readonly #candidates: Candidates;
  /** Unobserved writes, if the rules group them. */
  readonly #unobservedWrites: ReadonlySet<number>;

  readonly #rules: SearchRules;
  readonly #writers: CandidateWriters;
  /** By operation, those that must precede it. */
  readonly #predecessors: readonly (readonly number[])[];
  /** By observation, the number of its candidate writers not linearized yet. */
  readonly #writersLeft: Int32Array;
  /** Remaining observations whose candidate writers have all run. Every state must be a prefix of their values. */
  readonly #boundObservations = new Set<number>();
  /** Inputs of the answered and of the linearized PutHashes. */
  readonly #hashInputs = new HashInputs();

  readonly #seenStates = new SeenStates();
  readonly #linearized: LinearizedSet;
  readonly #order: Step[] = [];
  #state: State = missingState;
  /** Whether a write with unknown outcome has run whose effect is not observed yet. */
  #awaitsObservation = false;
  /** Number of consecutive unanswered PutHashes whose results are not observed. */
  #unobservedHashes = 0;
  /** Whether an unobserved write has run since the last overwrite, so that the current value is never observed. */
  #isHidden = false;
  readonly #answered: number;
  #remaining: number;
  #fewestRemaining: number;

  constructor(operations: readonly TimedOperation[], budget: Budget, rules = exhaustiveRules) {
    this.#operations = operations;
    this.#budget = budget;
    this.#rules = rules;
    this.#keyOperations = operations.map(({ entry, answer }) =>
      this.#model.operation(entry.operation, answer),
    );
    const numbers = operations.map((_operation, number) => number);
    const answered = numbers.filter((number) => !this.#isUnknown(number));
    const unknown = numbers.filter((number) => this.#isUnknown(number));
    this.#linearized = new LinearizedSet(answered, unknown);
    this.#equivalentWrites = equivalentPendingWrites(operations);
    const indexed = { operations, keyOperations: this.#keyOperations, states: this.#states };
    addKnownHashes(indexed, this.#hashInputs);
    this.#writers = candidateWritersOf(indexed, rules.allowsHashCollisions ? undefined : this.#hashInputs);
    this.#predecessors = observedPrecedence(indexed, this.#writers);
    this.#unobservedWrites = rules.groupsUnobservedWrites ? unobservedWrites(indexed) : new Set();
    this.#candidates = new Candidates(operations, this.#keyOperations, this.#unobservedWrites);
    this.#writersLeft = Int32Array.from(this.#writers.of, (writers) => writers?.length ?? 0);
    this.#answered = answered.length;
    this.#remaining = answered.length;
    this.#fewestRemaining = answered.length;
  }

  run(): SearchResult {
    if (this.#writers.hasImpossibleValue) return { kind: 'no-order' };
    let resumeAfter: number | undefined;
    while (this.#remaining > 0) {
      const { exhausted } = this.#budget;
      if (exhausted !== undefined) {
        return { kind: 'out-of-budget', exhausted, linearized: this.#answered - this.#fewestRemaining };
      }
      if ((resumeAfter === undefined && this.#placeGet()) || this.#placeWrite(resumeAfter)) {
        resumeAfter = undefined;
        continue;
      }
      resumeAfter = this.#undo();
      if (resumeAfter === undefined) return { kind: 'no-order' };
    }
    return this.#found();
  }

  #found(): SearchResult {
    const order = this.#order.map(({ operation }) => itemAt(this.#operations, operation).entry);
    const valueAfter = (count: number) => {
      const state = this.#order[count]?.stateBefore ?? this.#state;
      return state === missingState ? undefined : this.#states.text(state);
    };
    return { kind: 'order', order, valueAfter };
  }

  /** A Get that can return its answer now may run immediately, because it has no effect. */
  #placeGet(): boolean {
    const { firstEnd: end } = this.#candidates;
    for (
      let number = this.#candidates.gets.after(noOperation);
      number !== noOperation && this.#call(number) < end;
      number = this.#candidates.gets.after(number)
    ) {
      this.#countStep();
      const operation = itemAt(this.#keyOperations, number);
      if (!this.#model.allows(this.#state, operation)) continue;
      this.#push(number, true);
      this.#awaitsObservation = false;
      return true;
    }
    return false;
  }

  /** Writes with unknown outcome are tried last, because most of them were never executed. */
  #placeWrite(after: number | undefined): boolean {
    const { firstEnd: end } = this.#candidates;
    const unobserved = this.#firstUnobserved(end);
    if (unobserved !== noOperation && this.#isHidden) {
      this.#placeHidden(unobserved);
      return true;
    }
    const inUnknown = after !== undefined && this.#isUnknown(after);
    if (!inUnknown && this.#placeFrom(this.#candidates.writes, after ?? noOperation, { end, unobserved }))
      return true;
    return this.#placeFrom(this.#candidates.unknown, inUnknown ? after : noOperation, { end, unobserved });
  }

  /** Returns an unobserved write that may run next. */
  #firstUnobserved(end: number): number {
    for (
      let number = this.#candidates.unobservedWrites.after(noOperation);
      number !== noOperation && this.#call(number) < end;
      number = this.#candidates.unobservedWrites.after(number)
    ) {
      if (this.#mayRun(number)) return number;
    }
    return noOperation;
  }

  /** While the value is not observed anyway, an unobserved write may run immediately. */
  #placeHidden(number: number): void {
    this.#countStep();
    this.#push(number, true);
    this.#state = this.#model.after(this.#state, itemAt(this.#keyOperations, number));
  }

  #placeFrom(list: OperationList, after: number, { end, unobserved }: Position): boolean {
    for (
      let number = list.after(after);
      number !== noOperation && this.#call(number) < end;
      number = list.after(number)
    ) {
      if (this.#mayFollow(number, unobserved) && this.#tryWrite(number)) return true;
    }
    return false;
  }

  /**
   * Unobserved writes run before the next Put, which hides their effect. Their order is irrelevant, so only the first
   * one is tried, and those with unknown outcome are skipped.
   */
  #mayFollow(number: number, unobserved: number): boolean {
    if (this.#unobservedWrites.has(number)) return number === unobserved;
    return unobserved === noOperation || itemAt(this.#keyOperations, number).kind !== 'put';
  }

  #mayRun(number: number): boolean {
    return itemAt(this.#predecessors, number).every((earlier) => this.#linearized.has(earlier));
  }

  #tryWrite(number: number): boolean {
    this.#countStep();
    const operation = itemAt(this.#keyOperations, number);
    if (!this.#model.allows(this.#state, operation)) return false;
    const unknown = this.#isUnknown(number);
    // A write with unknown outcome that is overwritten unobserved can be omitted.
    if (this.#awaitsObservation && operation.kind === 'put') return false;
    if (unknown && this.#hasPendingEquivalent(number)) return false;
    if (!this.#mayRun(number)) return false;
    const after = this.#model.after(this.#state, operation);
    const awaitedObservation = this.#awaitsObservation;
    this.#push(number, false);
    this.#state = after;
    this.#awaitsObservation = unknown || (awaitedObservation && operation.kind === 'append');
    this.#isHidden = this.#unobservedWrites.has(number) || (this.#isHidden && operation.kind === 'append');
    if (operation.kind === 'put-hash' && writesUnknownHash(operation))
      this.#recordHash(after, operation.value);
    if (this.#remaining === 0 || (!this.#isDeadEnd(operation.kind) && this.#isNew())) return true;
    this.#pop();
    return false;
  }

  #recordHash(hash: State, value: string): void {
    this.#hashInputs.add(hash, this.#states.text(this.#order.at(-1)?.stateBefore ?? missingState) + value);
    this.#unobservedHashes = this.#writers.allObservedHashes.has(hash) ? 0 : this.#unobservedHashes + 1;
  }

  /** Whether some remaining observation has become impossible. */
  #isDeadEnd(last: KeyOperation['kind']): boolean {
    if (this.#unobservedHashes >= this.#rules.unobservedHashLimit) return true;
    return (last !== 'append' && this.#isBoundViolated()) || this.#isUpcomingImpossible();
  }

  /** Only an overwrite can invalidate distant observations; an Append keeps the prefix. */
  #isBoundViolated(): boolean {
    for (const observation of this.#boundObservations) {
      const observed = this.#observedValue(observation);
      if (observed !== undefined && !this.#states.isPrefixOf(this.#state, observed)) return true;
    }
    return false;
  }

  #isUpcomingImpossible(): boolean {
    let observation = this.#candidates.observations.after(noOperation);
    for (let checked = 0; checked < observationsAhead && observation !== noOperation; checked += 1) {
      const observed = this.#observedValue(observation);
      const isPrefix = observed === undefined || this.#states.isPrefixOf(this.#state, observed);
      if (!isPrefix && !this.#canOverwriteFor(observation, observed)) return true;
      observation = this.#candidates.observations.after(observation);
    }
    return false;
  }

  /** Whether a remaining write that may run before the observation can leave a prefix of its value. */
  #canOverwriteFor(observation: number, observed: State): boolean {
    const { end } = itemAt(this.#operations, observation);
    for (
      let number = this.#candidates.overwrites.after(noOperation);
      number !== noOperation && this.#call(number) < end;
      number = this.#candidates.overwrites.after(number)
    ) {
      const operation = itemAt(this.#keyOperations, number);
      if (number === observation || (operation.kind !== 'put' && operation.kind !== 'put-hash')) continue;
      const can =
        operation.kind === 'put-hash' && operation.writes === undefined
          ? this.#mayLeaveHashFor(observation, operation.value)
          : this.#states.isPrefixOf(operation.writes ?? missingState, observed);
      if (can) return true;
    }
    return false;
  }

  /** Whether a PutHash of `value` may have produced a prefix of the observed value. */
  #mayLeaveHashFor(observation: number, value: string): boolean {
    const hashes = itemAt(this.#writers.observedHashes, observation);
    return this.#rules.allowsHashCollisions || this.#hashInputs.mayHaveHashed(hashes, value);
  }

  /** Whether this state is new for the set of linearized operations. */
  #isNew(): boolean {
    return this.#seenStates.add(
      this.#linearized.key(this.#state, this.#unobservedHashes * 2 + Number(this.#awaitsObservation)),
    );
  }

  #push(operation: number, isFinal: boolean): void {
    this.#order.push({
      operation,
      stateBefore: this.#state,
      awaitedObservation: this.#awaitsObservation,
      unobservedHashesBefore: this.#unobservedHashes,
      wasHidden: this.#isHidden,
      isFinal,
    });
    this.#linearized.flip(operation);
    this.#candidates.remove(operation);
    this.#boundObservations.delete(operation);
    for (const dependent of itemAt(this.#writers.dependents, operation)) {
      const left = numberAt(this.#writersLeft, dependent) - 1;
      this.#writersLeft[dependent] = left;
      if (left === 0 && !this.#linearized.has(dependent)) this.#boundObservations.add(dependent);
    }
    if (this.#isUnknown(operation)) return;
    this.#remaining -= 1;
    this.#fewestRemaining = Math.min(this.#fewestRemaining, this.#remaining);
  }

  /** Undoes the last operation. */
  #pop(): Step | undefined {
    const step = this.#order.pop();
    if (step === undefined) return undefined;
    const { operation, stateBefore, awaitedObservation, unobservedHashesBefore, wasHidden } = step;
    if (writesUnknownHash(itemAt(this.#keyOperations, operation))) this.#hashInputs.remove(this.#state);
    this.#state = stateBefore;
    this.#awaitsObservation = awaitedObservation;
    this.#unobservedHashes = unobservedHashesBefore;
    this.#isHidden = wasHidden;
    for (const dependent of itemAt(this.#writers.dependents, operation)) {
      this.#writersLeft[dependent] = numberAt(this.#writersLeft, dependent) + 1;
      this.#boundObservations.delete(dependent);
    }
    if (this.#isBound(operation)) this.#boundObservations.add(operation);
    this.#linearized.flip(operation);
    this.#candidates.restore(operation);
    if (!this.#isUnknown(operation)) this.#remaining += 1;
    return step;
  }

  /**
   * Backtracks to the last position with untried alternatives. Returns the operation removed there, or undefined if
   * there is none.
   */
  #undo(): number | undefined {
    for (;;) {
      const step = this.#pop();
      if (!step?.isFinal) return step?.operation;
    }
  }

  /** Of two equivalent writes with unknown outcome, the earlier one must run first. */
  #hasPendingEquivalent(number: number): boolean {
    const equivalent = itemAt(this.#equivalentWrites, number);
    return equivalent !== noOperation && !this.#linearized.has(equivalent);
  }

  #isBound(number: number): boolean {
    return (this.#writers.of[number]?.length ?? 0) > 0 && this.#writersLeft[number] === 0;
  }

  #observedValue(number: number): State | undefined {
    return observedValue(itemAt(this.#keyOperations, number));
  }

  #call = (number: number): number => itemAt(this.#operations, number).call;
  #isUnknown = (number: number): boolean => itemAt(this.#operations, number).end === Infinity;

  #countStep(): void {
    this.#budget.countStep({ bytes: this.#seenStates.bytes + this.#states.bytes });
  }
}
