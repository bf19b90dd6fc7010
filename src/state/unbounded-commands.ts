import { Reader } from '../runtime/protobuf.js';
import { SliceBudget } from '../runtime/time-slices.js';
import { decodeCommand } from './codec/command.js';
import { commandTags } from './codec/encoded-write.js';
import { withoutIssuer } from './codec/issuer.js';
import { spendOnLease, spendOnTransaction } from './mvcc/sliced.js';
import type { VersionedStore } from './mvcc/store.js';
import type { Command } from './operation.js';

/** A command whose work can depend on the size of the state, and not only on its own. */
export type UnboundedCommand = Extract<Command, { readonly kind: 'store-write' | 'expire-lease' }>;

/** The commands of a slot that are already decoded, by their positions. */
export type Decoded = readonly (UnboundedCommand | undefined)[];

/** Decodes a transaction or the end of a lease. Returns undefined for any other command, without decoding it. */
function decodeUnbounded(issued: Uint8Array): UnboundedCommand | undefined {
  const bytes = withoutIssuer(issued);
  const reader = new Reader(bytes);
  reader.skip(commandTags.session);
  const isUnbounded =
    reader.isNext(commandTags.transaction) ||
    reader.isNext(commandTags['revoke-lease']) ||
    reader.isNext(commandTags.expireLease);
  if (!isUnbounded) return undefined;
  const command = decodeCommand(bytes);
  return command.kind === 'store-write' || command.kind === 'expire-lease' ? command : undefined;
}

const decodedAhead = new WeakMap<readonly Uint8Array[], Decoded>();

export function decodeSlot(commands: readonly Uint8Array[]): Decoded {
  const decoded = decodedAhead.get(commands) ?? commands.map(decodeUnbounded);
  // The collector would copy the commands of a remaining entry, although its key is garbage.
  decodedAhead.delete(commands);
  return decoded;
}

/** As `decodeSlot`, whose next call returns the same result without decoding again. */
export function decodeAhead(commands: readonly Uint8Array[]): Decoded {
  const decoded = decodeSlot(commands);
  decodedAhead.set(commands, decoded);
  return decoded;
}

/** Returns whether the commands of a slot need less than a slice. If so, their work is spent from the budget. */
export function spendIfShort(store: VersionedStore, commands: Decoded, budget: SliceBudget): boolean {
  const work = new SliceBudget(budget.limits);
  for (const command of commands) {
    const operation = command?.kind === 'store-write' ? command.operation : command;
    if (operation?.kind === 'transaction') spendOnTransaction(store, operation.transaction, work);
    else if (operation?.kind === 'revoke-lease' || operation?.kind === 'expire-lease')
      spendOnLease(store, operation.id, work);
    if (work.isSpent) return false;
  }
  budget.add(work);
  return true;
}
