import type { WitnessOrder } from '../../check/linearizable/witness.js';
import { decodeCommand } from '../../state/codec/command.js';
import type { Result, WriteOperation } from '../../state/operation.js';
import type { ApplyObserver } from '../../state/machine.js';
import type { Slot } from '../../replicated-log/ids.js';

/** Commands of one slot with their results. */
interface AppliedSlot {
  readonly commands: readonly Uint8Array[];
  readonly results: readonly Result[];
}

/**
 * Order in which the servers applied the writes. Every simulated write is unique, so its operation identifies it. Of
 * several copies the first one that was not refused counts.
 */
export class ApplyOrder {
  readonly #slots = new Map<Slot, AppliedSlot>();

  /**
   * A later call for the same slot replaces the first one: a backup may have applied a slot that its view lost before
   * any client saw it.
   */
  readonly observe: ApplyObserver = (slot, commands, results) => {
    this.#slots.set(slot, { commands, results });
  };

  /** Positions of the writes applied so far; undefined for a write that has not run. */
  get witnessOrder(): WitnessOrder {
    const positions = new Map<string, number>();
    for (const [, { commands, results }] of [...this.#slots].sort(([one], [other]) => one - other)) {
      for (const [index, bytes] of commands.entries()) {
        const command = decodeCommand(bytes);
        if (command.kind !== 'write' || results[index]?.kind === 'refused') continue;
        const name = keyOf(command.operation);
        if (!positions.has(name)) positions.set(name, positions.size);
      }
    }
    return (write) => positions.get(keyOf(write));
  }
}

const keyOf = ({ kind, key, value }: WriteOperation): string => JSON.stringify([kind, key, value]);
