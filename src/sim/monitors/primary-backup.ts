import type { ServerAddress } from '../../engines/primary-backup/ids.js';
import type { Forward, ForwardAnswer } from '../../engines/primary-backup/messages.js';
import type { Role } from '../../engines/primary-backup/role.js';
import type { View } from '../../engines/primary-backup/view-state-machine.js';
import type { Slot } from '../../replicated-log/ids.js';

/** State of one server, as the monitor sees it. */
export interface ServerObservation {
  readonly address: ServerAddress;
  /** Name of the process. */
  readonly process: string;
  readonly view: View;
  readonly role: Role;
  /** Last slot applied; undefined before the first. */
  readonly applied: Slot | undefined;
  /** Digest of the state after `applied`. */
  readonly digest: string;
}

/** What the monitor has seen of one view. */
interface ViewRecord {
  /** Processes that were its primary, or its backup with the complete state. */
  readonly holders: Set<string>;
  /** The process that executed commands or confirmed reads. */
  executingPrimary: string | undefined;
  /** First slot that the backup has neither acknowledged nor received with the state. */
  acknowledgedEnd: Slot;
  readonly digests: Map<Slot, string>;
  /** Applied end of each process, with the state transfer it is based on. */
  readonly positions: Map<string, { readonly end: Slot; readonly transfer: number }>;
}

type ReportViolation = (check: string, message: string) => void;

/**
 * Checks primary/backup after every step: in each view only one primary executes commands, and it held the data of the
 * previous view; the primary applies only what its backup has acknowledged in this view; both have equal states after
 * equal slots; and the applied slot never decreases, except for the one unsettled slot that a backup may lose when it
 * restarts its state transfer.
 */
export class PrimaryBackupMonitor {
  readonly #reportViolation: ReportViolation;
  readonly #views = new Map<number, ViewRecord>();
  #slots = 0;

  constructor(reportViolation: ReportViolation) {
    this.#reportViolation = reportViolation;
  }

  /** Number of slots applied by any data holder. */
  get slots(): number {
    return this.#slots;
  }

  /** Checks the state of a server after an event. */
  check(server: ServerObservation): void {
    const { role, view, process } = server;
    if (role.kind !== 'primary' && role.kind !== 'backup') return;
    const record = this.#recordOf(view.viewNumber);
    if (role.kind === 'backup' && role.transfer === undefined) return;
    if (role.kind === 'primary') this.#checkSuccession(server, record);
    record.holders.add(process);
    this.#checkApplied(server, record, role.kind === 'backup' ? (role.transfer ?? 0) : 0);
  }

  /** This server executed commands or confirmed reads. */
  onExecuted({ role, view, process }: ServerObservation): void {
    if (role.kind !== 'primary' || !role.isAcknowledged) {
      const kind = role.kind === 'primary' ? 'unconfirmed primary' : role.kind;
      this.#reportViolation(
        'only a primary executes',
        `${process} executed a command while its role was ${kind}`,
      );
      return;
    }
    const record = this.#recordOf(view.viewNumber);
    record.executingPrimary ??= process;
    if (record.executingPrimary === process) return;
    this.#reportViolation(
      'a view has one primary',
      `in view ${view.viewNumber} both ${record.executingPrimary} and ${process} executed commands`,
    );
  }

  /** This server answered a forward. */
  onForwardReply(
    { role, view, process }: ServerObservation,
    { senderView, slot, commands }: Forward,
    { kind }: ForwardAnswer,
  ): void {
    if (kind !== 'acknowledged') return;
    const { viewNumber } = senderView;
    if (role.kind !== 'backup' || viewNumber !== view.viewNumber || senderView.sender !== role.primary) {
      this.#reportViolation(
        'a backup follows the primary of its view',
        `${process}, ${role.kind} in view ${view.viewNumber}, acknowledged a request that ${senderView.sender} forwarded in view ${viewNumber}`,
      );
      return;
    }
    const record = this.#recordOf(viewNumber);
    if (commands.length > 0) record.acknowledgedEnd = Math.max(record.acknowledgedEnd, slot + 1);
  }

  /** This server began to send its state, which replaces earlier acknowledgements. */
  onStateTransfer({ view, applied }: ServerObservation): void {
    this.#recordOf(view.viewNumber).acknowledgedEnd = (applied ?? -1) + 1;
  }

  #checkSuccession({ process, view, digest, applied }: ServerObservation, record: ViewRecord): void {
    const { viewNumber } = view;
    if (record.holders.has(process) || viewNumber === 1) return;
    if (this.#recordOf(viewNumber - 1).holders.has(process)) return;
    this.#reportViolation(
      'only a holder of the data becomes primary',
      `${process} is the primary of view ${viewNumber} without having held the data of view ${viewNumber - 1}; it is at slot ${applied ?? 'none'} with ${digest}`,
    );
  }

  #checkApplied(server: ServerObservation, record: ViewRecord, transfer: number): void {
    const { process, role, view, applied, address } = server;
    const end = (applied ?? -1) + 1;
    this.#slots = Math.max(this.#slots, end);
    const previous = record.positions.get(process);
    record.positions.set(process, { end, transfer });
    if (previous?.end === end && previous.transfer === transfer) return;
    const mayLose = previous !== undefined && previous.transfer !== transfer ? 1 : 0;
    if (previous !== undefined && end < previous.end - mayLose) {
      this.#reportViolation(
        'the applied slot never decreases',
        `${process} had applied the slots below ${previous.end}, but now only those below ${end}`,
      );
    }
    const hasAdvanced = previous !== undefined && end > previous.end;
    if (role.kind === 'primary' && role.backup !== undefined && hasAdvanced && end > record.acknowledgedEnd) {
      this.#reportViolation(
        'a primary applies what its backup has acknowledged',
        `${process} applied slot ${end - 1} in view ${view.viewNumber}, but its backup ${role.backup} has acknowledged only the slots below ${record.acknowledgedEnd}`,
      );
    }
    this.#checkDigest(end, server.digest, record, address);
  }

  #checkDigest(end: Slot, digest: string, { digests }: ViewRecord, address: ServerAddress): void {
    const known = digests.get(end);
    digests.set(end, known ?? digest);
    if (known === undefined || known === digest) return;
    this.#reportViolation(
      'equal slots have equal states',
      `after applying the slots below ${end}, the state of ${address} differs from that of the other member of its view`,
    );
  }

  #recordOf(viewNumber: number): ViewRecord {
    const known = this.#views.get(viewNumber);
    if (known !== undefined) return known;
    const record: ViewRecord = {
      holders: new Set(),
      executingPrimary: undefined,
      acknowledgedEnd: 0,
      digests: new Map(),
      positions: new Map(),
    };
    this.#views.set(viewNumber, record);
    return record;
  }
}
