import { ClerkError } from '../../client/errors.js';
import type { Operation } from '../../state/operation.js';
import type { Clock } from '../../runtime/clock.js';
import {
  entryProblem,
  HistoryError,
  type Answer,
  type CallEnd,
  type History,
  type HistoryEntry,
} from './history.js';

/** A call in flight. Exactly one of its methods must be called, once. Until then its outcome is unknown. */
export interface OpenCall {
  /** @throws HistoryError if the answer does not fit the operation */
  answered(answer: Answer): void;
  /** The operation certainly was not executed and never will be. */
  notExecuted(): void;
  /** The operation may have been executed, or may be later. The client has stopped waiting. */
  unknown(): void;
}

type Called = Omit<HistoryEntry, 'end'>;

/** Records calls as entries of a history. */
export class HistoryRecorder {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #entries: HistoryEntry[] = [];
  readonly #open = new Set<Called>();
  #notExecuted = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** All calls so far, sorted by call time. Calls in flight have an unknown outcome. */
  get history(): History {
    const open = [...this.#open].map((called): HistoryEntry => ({ ...called, end: { kind: 'unknown' } }));
    return [...this.#entries, ...open].sort((one, other) => one.calledAt - other.calledAt);
  }

  /** Number of calls excluded from the history because they certainly were not executed. */
  get notExecuted(): number {
    return this.#notExecuted;
  }

  /** Must be called before the operation is sent. */
  begin(client: string, operation: Operation): OpenCall {
    const called: Called = { client, operation, calledAt: this.#clock.now() };
    this.#open.add(called);
    const settle = () => {
      if (!this.#open.delete(called)) throw new HistoryError('the outcome of this call is already recorded');
    };
    const ended = (end: CallEnd) => {
      const entry = { ...called, end };
      const problem = entryProblem(entry);
      if (problem !== undefined) throw new HistoryError(problem);
      settle();
      this.#entries.push(entry);
    };
    return {
      answered: (answer) => ended({ kind: 'answered', at: this.#clock.now(), answer }),
      unknown: () => ended({ kind: 'unknown', gaveUpAt: this.#clock.now() }),
      notExecuted: () => {
        settle();
        this.#notExecuted += 1;
      },
    };
  }

  /** Runs one call and records its outcome. Rejects with the error of `perform`. */
  async record(client: string, operation: Operation, perform: () => Promise<Answer>): Promise<Answer> {
    const call = this.begin(client, operation);
    let answer: Answer;
    try {
      answer = await perform();
    } catch (error) {
      // Other errors do not reveal whether the operation was executed.
      if (error instanceof ClerkError && error.outcome === 'not-executed') call.notExecuted();
      else call.unknown();
      throw error;
    }
    call.answered(answer);
    return answer;
  }
}
