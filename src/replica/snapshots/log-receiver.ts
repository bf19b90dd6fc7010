/**
 * Applies slots from the backlog of a peer. They are decided, so they go to the state machine without a vote and without a record in the
 * log. The state is then ahead of the engine, until it is durable and the engine continues after it, as after a snapshot (R24).
 */

import { batchCheck } from '../../replicated-log/batch-check.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import { decodeBatch } from '../../replicated-log/wire.js';
import type { Logger } from '../../runtime/logger.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { changesMembers } from '../../state/parts/members.js';
import { decodeEntry } from '../../state/writes/entry.js';
import type { LogPart } from '../../storage/backlog-files.js';
import { valuesOfPart } from './log-part.js';

export interface LogReceiverOptions {
  readonly state: Pick<KeyValueStateMachine, 'check'>;
  readonly log: Pick<ReplicatedLog<unknown>, 'applied' | 'applyFetched' | 'continueAfter'>;
  /** Resolves when the durable state includes a slot; with false if the replica closes first. */
  readonly cover: (through: Slot) => Promise<boolean>;
  readonly logger: Logger;
}

function hasMemberCommand(value: Uint8Array): boolean {
  return decodeBatch(value).commands.some((command) => {
    const entry = decodeEntry(command, true);
    return entry.kind === 'other' && changesMembers(entry.command);
  });
}

export class LogReceiver {
  /** The first slot that was applied ahead of the engine. */
  #aheadFrom: Slot | undefined;

  constructor(private readonly options: LogReceiverOptions) {}

  /** Whether the state can have slots that the engine does not know as decided. */
  get isAhead(): boolean {
    return this.#aheadFrom !== undefined;
  }

  /** Resolves when the slots are applied. `finish` must follow the last call. @throws Error if the part is invalid */
  async take(part: LogPart): Promise<void> {
    const { state, log } = this.options;
    const { firstSlot } = part;
    if (firstSlot > (log.applied ?? -1) + 1) throw new Error(`slots before ${firstSlot} are missing`);
    const values = valuesOfPart(part);
    values.forEach(batchCheck(state));
    let start = 0;
    for (const [position, value] of values.entries()) {
      if (!hasMemberCommand(value)) continue;
      // The command can make the state forget the voters of earlier slots, so the engine must have left these (R17).
      await this.#apply(firstSlot + start, values.slice(start, position));
      await this.finish();
      start = position;
    }
    await this.#apply(firstSlot + start, values.slice(start));
  }

  /** Makes the state durable, and lets the engine continue after it. */
  async finish(): Promise<void> {
    const { log, cover, logger } = this.options;
    const [from, through] = [this.#aheadFrom, log.applied];
    if (from === undefined || through === undefined || !(await cover(through))) return;
    await log.continueAfter(through);
    this.#aheadFrom = undefined;
    logger.info('backlog-applied', 'caught up from the backlog of a peer', { from, through });
  }

  async #apply(firstSlot: Slot, values: readonly Uint8Array[]): Promise<void> {
    const { log } = this.options;
    const nextSlot = (log.applied ?? -1) + 1;
    if (firstSlot + values.length <= nextSlot) return;
    this.#aheadFrom ??= nextSlot;
    await log.applyFetched(firstSlot, values);
  }
}
