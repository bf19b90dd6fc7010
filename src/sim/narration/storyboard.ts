import type { FaultSpan, Lane, Step } from '../../diagram/run.js';
import type { SentMessage, TimedEvent } from '../core/recording.js';
import { nameOf, namesOf, subject, viewServiceHost, type MessageNote, type Note } from './words.js';

/** A message that was sent this close to the end of the recording may still be on its way. */
const inFlightMs = 500;

interface Broadcast {
  readonly step: number;
  readonly sent: SentMessage[];
}

/** Collects the steps of a diagram: joins equal messages to several receivers, connects arrivals to them, and tracks faults. */
export class Storyboard {
  readonly steps: Step[] = [];
  readonly faults: FaultSpan[] = [];
  readonly lanes: readonly Lane[];
  /** Time of the steps that are added. */
  atMs = 0;
  readonly #endMs: number;
  readonly #arriving: ReadonlySet<object>;
  readonly #arrived = new Set<object>();
  readonly #arrivals = new Map<object, Omit<Step, 'atMs'>[]>();
  /** Messages since the last step of another kind, by time, sender and content. */
  readonly #broadcasts = new Map<string, Broadcast>();
  readonly #openFaults = new Map<string, number>();

  /** @param hosts have a lane each. All other hosts are clients, and share the first lane. */
  constructor(
    private readonly hosts: readonly string[],
    events: readonly TimedEvent[],
  ) {
    this.#endMs = events.at(-1)?.atMs ?? 0;
    this.#arriving = new Set(events.flatMap((event) => (event.kind === 'arrived' ? [event.id] : [])));
    this.lanes = [
      { name: 'Clients', sign: 'C', isServer: false },
      ...hosts.map((host) =>
        host === viewServiceHost
          ? { name: 'View service', sign: 'V', isServer: false }
          : { name: subject(host), sign: host.replace(/\D+/, ''), isServer: true },
      ),
    ];
  }

  add(host: string | undefined, note: Note): void {
    this.#broadcasts.clear();
    this.steps.push({ ...note, atMs: this.atMs, lane: host === undefined ? undefined : this.#laneOf(host) });
  }

  send(message: SentMessage, note: MessageNote): void {
    const { from, to } = message.link;
    const { content, onArrival = note.why, cells = [], mark = 'send', ...common } = note;
    const key = JSON.stringify([this.atMs, from, note]);
    const earlier = this.#broadcasts.get(key);
    const isJoined = earlier?.sent.every(({ link }) => link.to !== to) === true;
    const { step, sent }: Broadcast = isJoined ? earlier : { step: this.steps.length, sent: [] };
    sent.push(message);
    this.#broadcasts.set(key, { step, sent });
    const missed = sent.filter(({ id }) => !this.#arriving.has(id)).map(({ link }) => link.to);
    const isLost = this.atMs < this.#endMs - inFlightMs;
    const loss = isLost
      ? ` It never reaches ${namesOf(missed)}.`
      : ` It has not reached ${namesOf(missed)} when the diagram ends.`;
    const sentence = `${subject(from)} sends ${note.label} to ${namesOf(sent.map(({ link }) => link.to))}${content === undefined ? '' : `: ${content}`}.`;
    this.steps[step] = {
      ...common,
      mark,
      cells,
      atMs: this.atMs,
      lane: this.#laneOf(from),
      text: missed.length === 0 ? sentence : sentence + loss,
      lostTo: isLost ? missed.map((host) => this.#laneOf(host)) : [],
    };
    const text = `${subject(to)} receives ${note.label} from ${nameOf(from)}`;
    const arrival = {
      ...common,
      mark: 'receive',
      lane: this.#laneOf(to),
      text,
      why: onArrival,
      sentIn: step,
    } as const;
    this.#arrivals.set(message.id, [...(this.#arrivals.get(message.id) ?? []), arrival]);
  }

  arrive(id: object): void {
    this.#broadcasts.clear();
    const ending = this.#arrived.has(id) ? ' again: the network duplicated it.' : '.';
    this.#arrived.add(id);
    for (const arrival of this.#arrivals.get(id) ?? []) {
      this.steps.push({ ...arrival, atMs: this.atMs, text: arrival.text + ending });
    }
  }

  /** Begins a fault at the last step. */
  beginFault(key: string, kind: FaultSpan['kind'], hosts: readonly string[], text: string): void {
    this.#openFaults.set(key, this.faults.length);
    const lanes = hosts.map((host) => this.#laneOf(host));
    this.faults.push({ kind, lanes, text, first: this.steps.length - 1, end: undefined });
  }

  /** Ends a fault at the last step, if one with this key has begun. */
  endFault(key: string): void {
    const index = this.#openFaults.get(key) ?? -1;
    const fault = this.faults[index];
    if (fault !== undefined) this.faults[index] = { ...fault, end: this.steps.length - 1 };
    this.#openFaults.delete(key);
  }

  #laneOf(host: string): number {
    return this.hosts.indexOf(host) + 1;
  }
}
