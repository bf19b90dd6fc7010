/**
 * The audit trail of one member: the changes that it applies, and the refusals and downloads that it sees. Each change has exactly one
 * record, or lies in a declared gap (R31). The trail follows the store, and never stops it.
 */

import type { TrailQuery } from '../../gen/synod/group/v1/group.js';
import {
  FindRevisionResponse_Problem as Problem,
  type FindRevisionResponse,
  type ListChangesResponse,
} from '../../gen/synod/trail/v1/trail.js';
import { clockToleranceMs, type Caller } from '../replicated-log/authors-wire.js';
import { CallError } from '../rpc/call-error.js';
import { withDeadline } from '../runtime/abort.js';
import type { Timer } from '../runtime/clock.js';
import { callerFields, lineOf, type Fields } from './lines.js';
import { Recorder } from './recorder.js';
import { findRevision } from './revision-at.js';
import { listChanges, type Source } from './search.js';
import { TrailWriter, type WriterOptions } from './writer.js';

export type { TrailSettings } from './writer.js';

/** What only the member that has received a call can record. */
export type TrailEvent = 'refusal' | 'failed-login' | 'download';

const periodMs = 10_000;
/** Of each type, so that a flood of refusals hides no download. */
const eventsPerPeriod = 100;
const searchLimits = { waiting: 16, ms: 6000, pollMs: 20 } as const;

export class Trail {
  readonly recorder: Recorder;
  readonly writer: TrailWriter;
  readonly #options: WriterOptions;
  readonly #events = new Map<TrailEvent, { recorded: number; omitted: number }>();
  #timer: Timer | undefined;
  /** One search runs at a time, which bounds their memory, and the threads that a hanging disk can block. */
  #lastSearch: Promise<unknown> = Promise.resolve();
  #searchCount = 0;

  constructor(options: WriterOptions) {
    this.#options = options;
    this.writer = new TrailWriter(options);
    this.recorder = new Recorder((stretch) => this.writer.add(stretch), options.unixTimeMs);
  }

  /** Must be called between the loading of the state and the replay. */
  async open(): Promise<void> {
    this.recorder.begin();
    this.#timer = this.#options.clock.timer(periodMs, this.#endPeriod);
    await this.writer.flush();
  }

  /** Must precede a snapshot or commit of the slots that are applied, because no replay repeats those. Never rejects. */
  sync(): Promise<void> {
    this.recorder.passQuietSlots();
    return this.writer.sync();
  }

  close(): Promise<void> {
    this.#timer?.cancel();
    this.#countOmitted();
    this.recorder.passQuietSlots(true);
    return this.writer.close();
  }

  note(type: TrailEvent, caller: Caller | undefined, fields: Fields): void {
    const counts = this.#events.get(type) ?? { recorded: 0, omitted: 0 };
    this.#events.set(type, counts);
    if (counts.recorded < eventsPerPeriod && this.#addLine(type, { ...callerFields(caller), ...fields }))
      counts.recorded += 1;
    else counts.omitted += 1;
  }

  /** @param presentRevision of the store @throws CallError if the disk hangs, or too many searches wait */
  listChanges(query: TrailQuery, presentRevision: number): Promise<ListChangesResponse> {
    return this.#search(presentRevision, (source) => listChanges(source, query));
  }

  /** @throws as `listChanges` */
  async findRevision(timeMs: number, presentRevision: number): Promise<FindRevisionResponse> {
    const { unixTimeMs } = this.#options;
    if (timeMs > unixTimeMs() + clockToleranceMs) return { revision: 0, problem: Problem.FUTURE };
    const found = await this.#search(presentRevision, (source) => findRevision(source, timeMs, unixTimeMs()));
    return { ...found, nowMs: Math.floor(unixTimeMs()) };
  }

  async #search<Response>(
    presentRevision: number,
    run: (source: Source) => Promise<Response>,
  ): Promise<Response> {
    const { disk, clock } = this.#options;
    const busy = (): CallError =>
      new CallError({
        code: 'RESOURCE_EXHAUSTED',
        reason: 'QUEUE_FULL',
        message: 'the trail is busy, or its disk hangs',
      });
    if (this.#searchCount >= searchLimits.waiting) throw busy();
    const endMs = clock.now() + searchLimits.ms;
    this.#searchCount += 1;
    const search = this.#lastSearch.then(async () => {
      if (clock.now() >= endMs) throw busy();
      this.recorder.passQuietSlots();
      await this.writer.flush();
      // The records that wait for a slow disk would look like a gap.
      while (this.writer.isSlow && this.writer.written.revision < presentRevision) {
        if (clock.now() >= endMs) throw busy();
        await clock.sleep(searchLimits.pollMs);
        await this.writer.flush();
      }
      return run({ ...this.writer.written, presentRevision, disk, clock });
    });
    this.#lastSearch = search.catch(() => undefined).then(() => (this.#searchCount -= 1));
    return withDeadline(search, { clock, deadlineMs: endMs, signal: undefined }, busy);
  }

  readonly #endPeriod = (): void => {
    this.#timer = this.#options.clock.timer(periodMs, this.#endPeriod);
    this.#countOmitted();
    this.recorder.passQuietSlots();
    void this.writer.maintain();
  };

  #countOmitted(): void {
    for (const [type, counts] of this.#events) {
      counts.recorded = 0;
      if (counts.omitted > 0 && this.#addLine('omitted', { of: type, count: counts.omitted }))
        counts.omitted = 0;
    }
  }

  #addLine(type: string, fields: Fields): boolean {
    const { unixTimeMs, identity } = this.#options;
    return this.writer.add(lineOf(unixTimeMs(), type, { member: identity.member, ...fields }));
  }
}
