import type { Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { LogFields, Logger } from '../../runtime/logger.js';

export interface SentMessage {
  readonly kind: 'sent';
  /** Any object that the arrival of this message has too. */
  readonly id: object;
  readonly link: {
    readonly from: string;
    readonly to: string;
    readonly name: string;
    readonly request?: unknown;
  };
  readonly message: unknown;
}

export type ProcessChange = 'start' | 'kill' | 'power' | 'pause' | 'resume';

/** A replica has opened its data directory. */
export interface MemberStart {
  readonly kind: 'member';
  readonly host: string;
  readonly id: ReplicaId;
  /** Of its cluster. */
  readonly voters: { decides(slot: Slot, replicas: ReadonlySet<ReplicaId>): boolean };
}

export type RunEvent =
  | MemberStart
  | SentMessage
  | { readonly kind: 'arrived'; readonly id: object }
  | { readonly kind: 'logged'; readonly host: string; readonly event: string; readonly fields: LogFields }
  | {
      readonly kind: 'applied';
      readonly host: string;
      readonly slot: Slot;
      readonly commands: readonly Uint8Array[];
    }
  | { readonly kind: 'recovered-vote'; readonly host: string; readonly slot: Slot; readonly ballot: Ballot }
  | { readonly kind: 'process'; readonly host: string; readonly change: ProcessChange }
  /** `by` is 1 when a fault blocks the link, and -1 when that fault ends. */
  | { readonly kind: 'link'; readonly from: string; readonly to: string; readonly by: 1 | -1 }
  /** `seed` identifies the fault in the plan. */
  | { readonly kind: 'fault'; readonly seed: number; readonly host: string | undefined }
  | { readonly kind: 'fault-ended'; readonly seed: number }
  | { readonly kind: 'restored' };

export type TimedEvent = RunEvent & { readonly atMs: number };

/** The events of a run, for its diagram. Recording draws no random number and schedules nothing, so the run stays the same. */
export class Recording {
  readonly events: TimedEvent[] = [];

  /** @param limit later events are dropped */
  constructor(
    private readonly time: { readonly nowMs: number },
    private readonly limit: number,
  ) {}

  get isFull(): boolean {
    return this.events.length >= this.limit;
  }

  add(event: RunEvent): void {
    if (!this.isFull) this.events.push({ ...event, atMs: this.time.nowMs });
  }

  /** Returns `arrive`, extended to record the arrival of a message. */
  onArrival(id: object, arrive: () => void): () => void {
    return () => {
      this.add({ kind: 'arrived', id });
      arrive();
    };
  }
}

/** Returns a logger that also records its events, if there is a recording. */
export function recordingLogger(recording: Recording | undefined, host: string, logger: Logger): Logger {
  if (recording === undefined) return logger;
  const recorded =
    <Event extends string>(log: (event: Event, message: string, fields?: LogFields) => void) =>
    (event: Event, message: string, fields: LogFields = {}) => {
      recording.add({ kind: 'logged', host, event, fields });
      log(event, message, fields);
    };
  return {
    debug: recorded(logger.debug.bind(logger)),
    info: recorded(logger.info.bind(logger)),
    warn: recorded(logger.warn.bind(logger)),
    error: recorded(logger.error.bind(logger)),
  };
}
