import type { Change, Revisions } from '../../../gen/synod/trail/v1/trail.js';
import type { Replica } from '../../replica/replica.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { StoreEvent } from '../../state/mvcc/history.js';
import { isTombstone, type Version } from '../../state/mvcc/version.js';
import { allKeys } from '../../state/mvcc/spans.js';
import { changeOf, parseLine, type Fields } from '../../trail/lines.js';
import type { Trail } from '../../trail/trail.js';
import type { Machine } from '../core/machine.js';
import type { Simulation } from '../core/simulation.js';
import type { SentWrites } from './sent-writes.js';
import { earlierPrefix } from './store-changes.js';
import { TrailTimes } from './trail-times.js';

/** After these events, a snapshot can cover slots that the trail lacks. */
const excuses: ReadonlySet<string> = new Set(['trail-late', 'trail-failed', 'snapshot-fetched']);
const withoutCaller: readonly string[] = ['expire-lease', 'end-lease', 'recover-group'];
const pageKeys = 40;

const nameOf = (revision: number, key: string): string => `${JSON.stringify(key)} at revision ${revision}`;

function kindOf(change: Version): string {
  if (isTombstone(change)) return 'delete 0';
  return `${change.version === 1 ? 'create' : 'update'} ${change.value.length}`;
}

function linesOn({ disk }: Machine): string[] {
  const names = disk.fileNames().filter((name) => name.startsWith('trail-'));
  return names.flatMap((name) => Buffer.from(disk.fileContent(name)).toString().split('\n').slice(0, -1));
}

/** Compares the trails of one group with the history of its store, and with what its clients have sent (R31). */
export class TrailMonitor {
  readonly times: TrailTimes;
  readonly #changes = new Map<string, Version>();
  readonly #excused = new Set<Machine>();
  /** The lines of each slot, at the first member that has them. */
  readonly #slots = new Map<number, string>();
  readonly #checks = new Map<Replica, 'running' | 'done'>();

  constructor(
    private readonly simulation: Simulation,
    private readonly sent: SentWrites,
  ) {
    this.times = new TrailTimes(simulation);
  }

  readonly onChange = ({ change }: StoreEvent): void => {
    this.times.onApplied(change.modRevision);
    if (change.origin === undefined) this.#changes.set(nameOf(change.modRevision, change.key), change);
  };

  onEvent(machine: Machine, event: string): void {
    if (excuses.has(event)) this.#excused.add(machine);
  }

  /** Begins the check of a replica after the last fault. Returns whether it has ended. */
  isChecked(machine: Machine, replica: Replica): boolean {
    const { trail } = replica;
    // The trail has no checksums.
    if (trail === undefined || machine.injectedFaults.has('damaged')) return true;
    if (!this.#checks.has(replica)) {
      this.#checks.set(replica, 'running');
      machine.process?.after(0, () => {
        this.#check(machine, replica, trail).then(
          () => this.#checks.set(replica, 'done'),
          (error: unknown) => this.#report(machine, 'the trail can be read', String(error)),
        );
      });
    }
    return this.#checks.get(replica) === 'done';
  }

  async #check(machine: Machine, replica: Replica, trail: Trail): Promise<void> {
    const clock = machine.process?.clock;
    // A write that has failed is repeated only after a pause.
    do await clock?.sleep(100);
    while (trail.writer.isBehind);
    const toRevision = replica.versions.revision;
    // The gap of an earlier state version is written when it ends, or when the replica stops.
    if (!replica.group.options.state.version.namesAuthors) trail.recorder.passQuietSlots(true);
    await trail.sync();
    this.#checkFiles(machine, toRevision);
    const changes: Change[] = [];
    const gaps: Revisions[] = [];
    for (let next = toRevision; next > 0;) {
      const revisions = { fromRevision: 0, toRevision: next };
      const request = { key: Buffer.alloc(0), isPrefix: true, revisions, limit: pageKeys };
      const page = await trail.listChanges({ request, spans: [allKeys] }, toRevision);
      changes.push(...page.changes);
      gaps.push(...page.gaps);
      next = page.fromRevision - 1;
    }
    this.#compare(machine, changes, gaps, toRevision);
    this.simulation.counters.add('changes in trails', changes.length);
    // With shards, an undo takes no time from the trail.
    if (!replica.group.hasLanes) await this.times.ask(machine, trail, toRevision);
  }

  #checkFiles(machine: Machine, toRevision: number): void {
    const changes: Change[] = [];
    const gaps: Revisions[] = [];
    const slots = new Map<number, string>();
    for (const text of linesOn(machine)) {
      const line: Fields = parseLine(Buffer.from(`${text}\n`), 0) ?? {};
      const change = changeOf(line);
      if (line['type'] === undefined) this.#report(machine, 'each line of the trail is JSON', text);
      if (change !== undefined) {
        changes.push(change);
        slots.set(Number(line['slot']), `${slots.get(Number(line['slot'])) ?? ''}${text}\n`);
      }
      if (line['type'] !== 'gap') continue;
      gaps.push({ fromRevision: Number(line['fromRevision']), toRevision: Number(line['revision']) });
      // A crash can have cut the slot before a gap.
      slots.delete(Number(line['fromSlot']));
      this.simulation.counters.add(`gaps in trails: ${String(line['reason'])}`);
      if (line['reason'] === 'restore' || (line['reason'] === 'crash' && !this.#excused.has(machine)))
        this.#report(machine, 'a gap in the trail has a cause', text);
    }
    this.#compare(machine, changes, gaps, toRevision);
    for (const [slot, text] of slots) {
      const first = this.#slots.get(slot) ?? text;
      this.#slots.set(slot, first);
      if (first !== text)
        this.#report(machine, 'members have the same records', `${text} differs from ${first}`);
    }
  }

  #compare(
    machine: Machine,
    changes: readonly Change[],
    gaps: readonly Revisions[],
    toRevision: number,
  ): void {
    const recorded = new Set<string>();
    for (const { revision, keys, author } of changes) {
      for (const { key, kind, size } of revision <= toRevision ? keys : []) {
        const name = nameOf(revision, toBinaryString(key));
        const change = this.#changes.get(name);
        if (recorded.has(name)) this.#report(machine, 'a change has at most one record', `${name} has two`);
        recorded.add(name);
        if (change === undefined || kindOf(change) !== `${kind} ${size}`) {
          this.#report(
            machine,
            'a record describes a change',
            `there is no ${kind} of ${name} with ${size} bytes`,
          );
          continue;
        }
        const { caller, operation = '' } = author ?? {};
        const isRight = caller
          ? this.sent.canBeBy(change, operation, caller.user, caller.address)
          : withoutCaller.includes(operation) || change.key.startsWith(earlierPrefix);
        if (!isRight)
          this.#report(machine, 'a record names the author', `${name} is not by ${JSON.stringify(author)}`);
      }
    }
    for (const [name, { modRevision }] of this.#changes) {
      const isInGap = gaps.some((gap) => gap.fromRevision <= modRevision && modRevision <= gap.toRevision);
      if (modRevision <= toRevision && !recorded.has(name) && !isInGap)
        this.#report(machine, 'a change has a record or lies in a gap', `${name} is missing`);
    }
  }

  #report({ host }: Machine, check: string, message: string): void {
    this.simulation.reportViolation(check, `${host}: ${message}`);
  }
}
