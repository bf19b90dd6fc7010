import type { Cell, RunDiagram, Scene } from '../../diagram/run.js';
import type { Recording, TimedEvent } from '../core/recording.js';
import type { Fault } from '../faults/fault.js';
import type { Plan } from '../plan.js';
import type { Outcome } from '../simulate.js';
import { ClientNarrator } from './clients.js';
import { Cuts, endNote, faultNote, newMemberNote, processNote, restoredNote } from './faults.js';
import { Members } from './members.js';
import { OmnipaxosNarrator } from './omnipaxos.js';
import { PaxosNarrator } from './paxos.js';
import { primaryBackupColumns } from './primary-backup.js';
import { selectScenes } from './scenes.js';
import { Storyboard } from './storyboard.js';
import { logNotes, messageNotes, type Narrators } from './wire.js';
import { capitalized, commandsText, counted, only, subject, viewServiceHost, type Note } from './words.js';

type EventOf<Kind> = Extract<TimedEvent, { kind: Kind }>;

/** The columns of the table of states, and those that a crash clears. */
const tables = {
  paxos: { columns: PaxosNarrator.columns, volatile: [] },
  omnipaxos: { columns: OmnipaxosNarrator.columns, volatile: ['Role', 'Log to', 'Decided'] },
  'primary-backup': { columns: primaryBackupColumns, volatile: primaryBackupColumns },
};
const cleared = (columns: readonly string[]): Cell[] => columns.map((column) => ({ column, text: '' }));
const lastingFaults: readonly Fault['kind'][] = [
  'degraded-network',
  'message-interference',
  'slow-disk',
  'hung-disk',
  'change-members',
  'full-disk',
];
const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

/** Turns the recording of a run into steps with a sentence each. */
export function narrate(
  { plan, verdict, tally, simulatedMs }: Outcome,
  recording: Recording,
  command: string,
): RunDiagram {
  const { board, scenes, slots } = new Narration(plan, recording.events);
  const servers = counted(plan.replicas, plan.engine === 'primary-backup' ? 'server' : 'replica');
  const faults = tally['faults'] ?? 0;
  const agreed = `${servers} agreed on ${counted(slots, 'slot')} ${faults === 0 ? 'without a fault' : `despite ${counted(faults, 'fault')}`}.`;
  const headline =
    verdict.kind === 'failed'
      ? `The check "${verdict.check}" failed.`
      : verdict.kind === 'dead-end'
        ? 'The faults exceeded what primary/backup tolerates.'
        : recording.isFull
          ? `${servers} passed all checks.`
          : agreed;
  const finding = verdict.kind === 'passed' ? 'No check failed.' : `${capitalized(verdict.message)}.`;
  const limit = recording.isFull
    ? ` The diagram ends after ${seconds(board.atMs)}; use fewer --operations to see a whole run.`
    : '';
  const hasFailed = verdict.kind === 'failed';
  const text = `The ${recording.isFull ? 'recording' : 'run'} ends. ${finding}`;
  board.add(undefined, {
    topic: 'faults',
    mark: hasFailed ? 'fault' : 'repair',
    text,
    why: 'The simulator checks the servers after every event, and the responses to clients at the end.',
  });
  const { lanes, steps } = board;
  return {
    ...{ command, headline, hasFailed, lanes, steps },
    summary: `${finding} The real code of the ${plan.engine} engine ran for ${seconds(simulatedMs)} on a simulated network.${limit}`,
    columns: tables[plan.engine].columns,
    faults: board.faults,
    scenes: [
      ...(hasFailed ? [{ title: 'The failure', step: steps.length - 1 }] : []),
      ...selectScenes(steps, board.faults, scenes),
    ],
  };
}

class Narration {
  readonly board: Storyboard;
  /** Candidates; many have the same title. */
  readonly scenes: Scene[] = [];
  /** Number of applied slots. */
  slots = 0;
  readonly #cuts: Cuts;
  /** The hosts that have applied each slot. */
  readonly #applied = new Map<number, Set<string>>();
  readonly #faultNotes = new Map<number, readonly [string | undefined, Note]>();
  #narrators: Narrators;

  constructor(
    private readonly plan: Plan,
    events: readonly TimedEvent[],
  ) {
    const hosts = [...new Set(events.flatMap((event) => (event.kind === 'process' ? [event.host] : [])))];
    if (plan.engine === 'primary-backup') hosts.push(viewServiceHost);
    this.board = new Storyboard(hosts, events);
    this.#cuts = new Cuts(hosts);
    this.#narrators = this.#newNarrators(new ClientNarrator(events));
    for (const [index, event] of events.entries()) {
      this.board.atMs = event.atMs;
      this.#add(event, events[index + 1]);
    }
  }

  #add(event: TimedEvent, next: TimedEvent | undefined): void {
    const { board } = this;
    switch (event.kind) {
      case 'sent':
        for (const note of messageNotes(event, this.#narrators)) board.send(event, note);
        break;
      case 'arrived':
        board.arrive(event.id);
        break;
      case 'logged':
        this.#logged(event);
        break;
      case 'applied':
        this.#apply(event);
        break;
      case 'process':
        this.#process(event);
        break;
      case 'member':
        if (!this.#narrators.members.add(event)) break;
        board.add(event.host, {
          ...newMemberNote(event.host, event.id),
          cells: cleared(tables[this.plan.engine].columns),
        });
        break;
      case 'recovered-vote':
        for (const note of this.#narrators.paxos.recovered(event.host, event)) board.add(event.host, note);
        break;
      case 'link':
        this.#cuts.change(event.from, event.to, event.by);
        if (next?.kind !== 'link' || next.atMs !== event.atMs) this.#describeCuts();
        break;
      case 'fault':
        this.#fault(event);
        break;
      case 'fault-ended': {
        const [host, note] = this.#faultNotes.get(event.seed) ?? [];
        if (note !== undefined) board.add(host, endNote(note));
        board.endFault(String(event.seed));
        break;
      }
      case 'restored':
        board.add(undefined, { ...restoredNote, cells: cleared(tables[this.plan.engine].columns) });
        board.beginFault('restore', 'other', [], restoredNote.text);
        board.endFault('restore');
        this.#applied.clear();
        this.#narrators = this.#newNarrators(this.#narrators.clients);
    }
  }

  #logged({ host, event, fields }: EventOf<'logged'>): void {
    const step = this.board.steps.length;
    for (const note of logNotes(host, event, fields, this.#narrators)) this.board.add(host, note);
    if (event === 'leadership' && fields['kind'] === 'preparing')
      this.scenes.push({ title: this.slots === 0 ? 'The first election' : 'A later election', step });
    if (event === 'view-changed' && host === viewServiceHost && this.slots > 0)
      this.scenes.push({ title: 'A new view', step });
  }

  #apply({ host, slot, commands }: EventOf<'applied'>): void {
    const hosts = this.#applied.get(slot) ?? new Set<string>();
    const cells = [{ column: 'Applied', text: String(slot) }];
    if (hosts.has(host)) {
      const why =
        'After a restart, a server rebuilds its state from a snapshot and the slots that follow it.';
      this.board.add(host, {
        topic: 'recovery',
        mark: 'local',
        text: `${subject(host)} applies slot ${slot} again.`,
        why,
        cells,
      });
      return;
    }
    if (hosts.size === 0) this.slots += 1;
    this.#applied.set(slot, hosts.add(host));
    this.board.add(host, {
      topic: 'agreement',
      mark: 'local',
      label: 'applies',
      slots: only(slot),
      cells,
      text: `${subject(host)} applies slot ${slot}: ${commandsText(commands)}.`,
      why: 'Servers apply the same commands in slot order and therefore reach the same state.',
    });
  }

  #process({ host, change }: EventOf<'process'>): void {
    const [note, condition] = processNote(host, change);
    const isLoss = this.plan.engine === 'primary-backup' && change !== 'pause' && change !== 'resume';
    const why = isLoss ? 'This engine keeps its state in memory only, so a server starts empty.' : note.why;
    this.board.add(host, {
      ...note,
      why,
      cells: condition === 'down' ? cleared(tables[this.plan.engine].volatile) : [],
    });
    this.board.endFault(host);
    if (condition !== undefined)
      this.board.beginFault(host, condition, [host], `${subject(host)} is ${condition}.`);
  }

  #describeCuts(): void {
    const { note, hosts } = this.#cuts.describe();
    this.board.add(undefined, note);
    this.board.endFault('cuts');
    if (note.mark === 'fault') this.board.beginFault('cuts', 'cut', hosts, note.text);
  }

  #fault({ seed, host }: EventOf<'fault'>): void {
    const fault = this.plan.faults.find((planned) => planned.seed === seed);
    const note = fault && faultNote(fault, host);
    if (fault === undefined || note === undefined) return;
    const losesDisk = fault.kind === 'lost-directory' || fault.kind === 'replace';
    this.board.add(host, { ...note, cells: losesDisk ? cleared(tables[this.plan.engine].columns) : [] });
    this.board.beginFault(String(seed), 'other', host === undefined ? [] : [host], note.text);
    if (lastingFaults.includes(fault.kind)) this.#faultNotes.set(seed, [host, note]);
    else this.board.endFault(String(seed));
  }

  #newNarrators(clients: ClientNarrator): Narrators {
    const members = new Members();
    const paxos = new PaxosNarrator(members, (scene) => this.scenes.push(scene));
    return { members, clients, paxos, omnipaxos: new OmnipaxosNarrator(members, clients.slotsOf) };
  }
}
