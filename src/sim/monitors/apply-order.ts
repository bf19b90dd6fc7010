import type { WitnessOrder } from '../../check/linearizable/witness.js';
import type { Slot } from '../../replicated-log/ids.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { decodeCommand } from '../../state/parts/command.js';
import type { ApplyObserver } from '../../state/machine.js';
import type { Result, WriteOperation, Command } from '../../state/operation.js';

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

  get openedSessions(): number {
    const results = [...this.#slots.values()].flatMap((slot) => slot.results);
    return results.filter(({ kind }) => kind === 'session-opened').length;
  }

  /** Positions of the writes applied so far; undefined for a write that has not run. */
  get witnessOrder(): WitnessOrder {
    const positions = new Map<string, number>();
    for (const [, { commands, results }] of [...this.#slots].sort(([one], [other]) => one - other)) {
      for (const [index, bytes] of commands.entries()) {
        const write = plainWriteOf(decodeCommand(bytes));
        if (write === undefined || isRefused(results[index])) continue;
        const name = keyOf(write);
        if (!positions.has(name)) positions.set(name, positions.size);
      }
    }
    return (write) => positions.get(keyOf(write));
  }
}

/** Returns the write of `KVService` or the etcd Put that a command holds; undefined for any other command. */
export function plainWriteOf(command: Command): WriteOperation | undefined {
  if (command.kind === 'write') return command.operation;
  if (command.kind !== 'store-write' || command.operation.kind !== 'transaction') return undefined;
  const { compares, success } = command.operation.transaction;
  const [put] = success;
  if (compares.length > 0 || success.length > 1 || put?.kind !== 'put' || typeof put.value !== 'string')
    return undefined;
  return {
    kind: 'put',
    key: fromBinaryString(put.key).toString(),
    value: fromBinaryString(put.value).toString(),
  };
}

const isRefused = (result: Result | undefined): boolean =>
  result?.kind === 'refused' || (result?.kind === 'stored' && typeof result.outcome === 'string');

const keyOf = ({ kind, key, value }: WriteOperation): string => JSON.stringify([kind, key, value]);
