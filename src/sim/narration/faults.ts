import type { FaultSpan } from '../../diagram/run.js';
import type { ProcessChange } from '../core/recording.js';
import type { Fault } from '../faults/fault.js';
import { capitalized, counted, nameOf, namesOf, subject, type Note } from './words.js';

const rules = {
  network:
    'A sender cannot distinguish a lost message from a slow one or from a dead receiver. Such faults may delay a response, but must not make it wrong.',
  crash: 'The process loses its in-memory state. Only the data on disk remains.',
  power: 'The process loses its in-memory state. Writes that were not synced to disk may be lost or torn.',
  start: 'A server recovers its state from disk and fetches the writes it missed.',
  pause:
    'A paused process keeps its memory. It resumes with stale state and then receives the queued messages.',
  disk: 'A replica sends a promise or a vote only after syncing it to disk.',
  loss: 'A replica that may have lost promises must not vote as if it had them.',
  members:
    'A membership change is a command in the log. Each slot has one set of voters, and needs a majority of them.',
  clock: 'Timers fire early. Agreement does not depend on clocks.',
  restore: 'A restored backup starts a new cluster. Later writes are lost, and slot numbers can be reused.',
};

const fault = (text: string, why: string): Note => ({ topic: 'faults', mark: 'fault', text, why });
const repair = (text: string, why: string): Note => ({ ...fault(text, why), mark: 'repair' });
const percent = (share: number): string => `${Math.round(100 * share)} %`;

export const restoredNote = fault(
  'An operator replaces the cluster with one restored from a backup.',
  rules.restore,
);
export const newMemberNote = (host: string, id: number): Note =>
  repair(
    `${subject(host)} is now a new member with an empty disk. Its id in ballots is ${id}.`,
    rules.members,
  );
export const endNote = ({ text, why }: Note): Note => repair(`A fault is cleared: "${text}"`, why);

/** Describes a change of a process, and the condition that begins with it. */
export function processNote(host: string, change: ProcessChange): readonly [Note, FaultSpan['kind']?] {
  switch (change) {
    case 'start':
      return [repair(`${subject(host)} starts.`, rules.start)];
    case 'kill':
      return [fault(`${subject(host)} crashes.`, rules.crash), 'down'];
    case 'power':
      return [fault(`${subject(host)} loses power.`, rules.power), 'down'];
    case 'pause':
      return [fault(`${subject(host)} is paused.`, rules.pause), 'paused'];
    case 'resume':
      return [repair(`${subject(host)} resumes.`, rules.pause)];
  }
}

/** Returns undefined for a fault that shows as a change of processes or links, or not at all. */
export function faultNote(injected: Fault, host = ''): Note | undefined {
  const name = nameOf(host);
  switch (injected.kind) {
    case 'degraded-network': {
      const { lossRate, duplicationRate, delayLimitMs } = injected.conditions;
      return fault(
        `The network loses ${percent(lossRate)} of the messages, duplicates ${percent(duplicationRate)}, and delays most by up to ${delayLimitMs.toFixed(0)} ms.`,
        rules.network,
      );
    }
    case 'message-interference': {
      const { isLost, extraDelayMs } = injected.effect;
      const isStream = injected.name.startsWith('exchange');
      const messages = isStream
        ? 'In one direction of each link, every message'
        : `Every ${capitalized(injected.name)} message`;
      return fault(
        `${messages} ${isLost ? 'is lost' : `takes ${extraDelayMs.toFixed(0)} ms longer`}.`,
        rules.network,
      );
    }
    case 'clock-jump':
      return fault(`The clock of ${name} jumps ahead by ${injected.byMs.toFixed(0)} ms.`, rules.clock);
    case 'slow-disk':
      return fault(
        `The disk of ${name} takes up to ${injected.slowSyncLimitMs.toFixed(0)} ms to sync.`,
        rules.disk,
      );
    case 'hung-disk':
      return fault(`The disk of ${name} hangs.`, rules.disk);
    case 'sync-error':
      return fault(`The disk of ${name} will fail its next sync.`, rules.disk);
    case 'full-disk':
      return fault(`The disk of ${name} fills up.`, rules.disk);
    case 'damage':
      return fault(`Bits flip on the disk of ${name}.`, rules.loss);
    case 'lost-directory':
    case 'replace':
      return fault(`${subject(host)} loses its disk.`, rules.loss);
    case 'change-members':
      return fault('Operators keep adding and removing voters.', rules.members);
    case 'upgrade':
      return injected.stopsAll === true
        ? fault('An operator stops all replicas, and upgrades them.', rules.start)
        : fault('An operator starts a rolling upgrade of the replicas.', rules.start);
    case 'session-flood':
      return fault(
        `${injected.count} more clients open sessions.`,
        'The number of sessions is limited, so the oldest ones expire.',
      );
    case 'archive':
    case 'restore':
    case 'partition':
    case 'crash':
    case 'crash-all':
    case 'pause':
      return undefined;
  }
}

/** The links that are blocked. */
export class Cuts {
  readonly #blocks = new Map<string, number>();
  readonly #clients = new Set<string>();

  constructor(private readonly servers: readonly string[]) {}

  change(from: string, to: string, by: number): void {
    this.#blocks.set(`${from} ${to}`, (this.#blocks.get(`${from} ${to}`) ?? 0) + by);
    for (const host of [from, to]) if (!this.servers.includes(host)) this.#clients.add(host);
  }

  /** Describes each cut once, from the server with the most cuts. `hosts` are the servers that the sentences begin with. */
  describe(): { readonly note: Note; readonly hosts: readonly string[] } {
    const cutsOf = (host: string) =>
      this.servers.filter((other) => this.#has(host, other) || this.#has(other, host)).length;
    const sorted = this.servers.toSorted((one, other) => cutsOf(other) - cutsOf(one));
    const parts = sorted.flatMap((host, index) =>
      directions.flatMap(({ out, back, verb }) => {
        const others = sorted
          .slice(index + 1)
          .filter((other) => this.#has(host, other) === out && this.#has(other, host) === back);
        return others.length === 0
          ? []
          : [{ host, text: `${nameOf(host)} ${verb} ${namesOf(others.sort())}.` }];
      }),
    );
    const sentences = parts.map(({ text }) => capitalized(text));
    const clients = [...this.#clients].filter((client) => cutsOf(client) > 0).length;
    if (clients > 0) sentences.push(`Links of ${counted(clients, 'client')} are cut.`);
    const note =
      sentences.length === 0
        ? repair('All links are restored.', rules.network)
        : fault(sentences.join(' '), rules.network);
    return { note, hosts: [...new Set(parts.map(({ host }) => host))] };
  }

  #has(from: string, to: string): boolean {
    return (this.#blocks.get(`${from} ${to}`) ?? 0) > 0;
  }
}

const directions = [
  { out: true, back: true, verb: 'is cut off from' },
  { out: true, back: false, verb: 'cannot send to' },
  { out: false, back: true, verb: 'cannot receive from' },
];
