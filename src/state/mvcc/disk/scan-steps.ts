import type { Sliced } from '../../../runtime/time-slices.js';
import type { KeyRange } from '../key-range.js';
import type { VersionReader } from '../reader.js';
import type { Version } from '../version.js';
import type { LaterReader } from './later-reader.js';
import type { ReadAhead } from './read-ahead.js';

type Step = IteratorResult<Version | undefined>;

function* stepsOf(later: LaterReader, range: KeyRange): Generator<Version | undefined> {
  for (const page of later.pages(range, false)) {
    yield* page;
    yield undefined;
  }
}

/**
 * The live versions of a range at a revision; undefined stands for a step of other work. A frozen reader keeps the changes that were in
 * memory at its start, so each of many slow scans would keep those of another commit. A scan that outlasts a commit therefore drops that
 * reader, and continues on the present store.
 */
export class ScanSteps {
  #steps: Iterator<Version | undefined>;
  #reader: VersionReader | undefined;
  readonly #storedRevision: number | undefined;

  /** @param later is absent if the scan keeps its reader */
  constructor(
    reader: VersionReader,
    private readonly range: KeyRange,
    private readonly revision: number,
    ahead: ReadAhead,
    private readonly later?: LaterReader,
  ) {
    this.#reader = reader;
    this.#steps = reader.liveSteps(range, { revision }, ahead);
    this.#storedRevision = later?.storedRevision;
  }

  next(): Step {
    const step = this.#steps.next();
    const { later } = this;
    if (later === undefined || this.#reader === undefined || step.done === true) return step;
    if (step.value === undefined || later.storedRevision === this.#storedRevision) return step;
    // Only the frozen reader loads its pages from the disk on another thread.
    if (this.#reader.isCold) return step;
    this.#reader = undefined;
    this.#steps = stepsOf(later, { key: `${step.value.key}\0`, end: this.range.end });
    return step;
  }

  *countKeys(rest: KeyRange): Sliced<number> {
    if (this.#reader !== undefined) return yield* this.#reader.countKeys(rest, this.revision);
    let count = 0;
    for (const version of this.later ? stepsOf(this.later, rest) : []) {
      count += Number(version !== undefined);
      yield;
    }
    return count;
  }
}
