import type { Command as CommandMessage } from '../../../gen/synod/kv/v1/command.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { Listeners } from '../../runtime/events.js';
import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import type { Login, Issuer } from '../administration.js';
import type { KeyValueStateOptions } from '../machine-options.js';
import type { Result, Command, WriteCommand } from '../operation.js';
import type { State } from '../state.js';

export type WireKind = CommandMessage['kind'];

/** What the commands of one slot share while it is applied. */
export interface SlotContext {
  readonly state: State;
  readonly slot: Slot;
  /** Undefined if the slot is applied at once. */
  readonly budget: SliceBudget | undefined;
  readonly loggedIn: Listeners<[Login]>;
  /** The result of each write without a session of its own; undefined once the session of the batch has admitted them (R9). */
  batchRefusal: Result | undefined;
  /** Whether the present command runs. A write sets it only once it has passed its checks. */
  hasRun: boolean;
}

/** The encoding, the check and the effect of one kind of command. */
export interface Rule<Of> {
  /** Encodes the known fields only. A later version could otherwise apply fields that this one ignores. */
  readonly toWire: (command: Of) => WireKind;
  /** Describes why a replica must not store the command. Default: every command that decodes is valid. */
  readonly problem?: (command: Of, options: KeyValueStateOptions) => string | undefined;
  /** Whether a late copy of the command can do no harm; see ../batch-order.ts. Part of the state version. Default: no. */
  readonly isRepeatable?: (command: Of) => boolean;
  /**
   * Must accept every command without a problem, even before the state version that introduces it. Only a faulty replica proposes
   * it then, and that must not stop the others.
   */
  readonly apply: (context: SlotContext, command: Of, issuer: Issuer) => Result | Sliced<Result>;
}

/** The commands other than the writes of clients, by their kinds. */
export type Commands = { readonly [Each in Exclude<Command, WriteCommand> as Each['kind']]: Each };

export type Rules<Kinds extends keyof Commands> = { readonly [Kind in Kinds]: Rule<Commands[Kind]> };

/** The commands that change one part of the state. */
export interface Part<Kinds extends keyof Commands> {
  readonly rules: Rules<Kinds>;
  /** Returns undefined for the commands of other parts. @throws Error if a field is invalid */
  readonly fromWire: (kind: WireKind) => Commands[Kinds] | undefined;
}
