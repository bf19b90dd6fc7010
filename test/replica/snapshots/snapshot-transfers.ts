import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { SnapshotProvider } from '../../../src/replica/snapshots/provider.js';
import type { TransferChunk } from '../../../src/replica/snapshots/transfer.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { session, writeCommand } from '../../support/commands.js';
import type { FakeClock } from '../../support/fake-clock.js';
import { registryOf } from '../../support/registries.js';

/** Enough keys for several chunks of entries. */
const keyCount = 2500;

/** A state at slot 1 whose snapshot has six chunks: header, sessions, three with entries, footer. */
export function stateWithChunks(): KeyValueStateMachine {
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  state.apply(0, [encodeCommand({ kind: 'open-session', idOffset: 0 })]);
  const writes = Array.from({ length: keyCount }, (_, index) =>
    encodeCommand(writeCommand(session(1, index + 1, index), 'put', `key ${index}`, `value ${index}`)),
  );
  state.apply(1, writes);
  return state;
}

export const chunkCount = 6;

/** Applies one write in the next slot and returns the slot. */
export function applyAnother(state: KeyValueStateMachine): number {
  const slot = (state.applied ?? -1) + 1;
  const command = writeCommand(session(1, keyCount + slot, keyCount + slot - 1), 'put', `slot ${slot}`, 'x');
  state.apply(slot, [encodeCommand(command)]);
  return slot;
}

/** A replica that serves snapshots. */
export interface SnapshotServer {
  readonly state: KeyValueStateMachine;
  readonly provider: SnapshotProvider;
  /** Why the replica refuses; undefined if it serves. */
  refusalReason: string | undefined;
}

/** Creates replica `id` of three. */
export function snapshotServerOf(id: number, clock: FakeClock, state = stateWithChunks()): SnapshotServer {
  const server: { -readonly [Key in keyof SnapshotServer]?: SnapshotServer[Key] } = {
    state,
    refusalReason: undefined,
  };
  const made = Object.assign(server, {
    provider: new SnapshotProvider({
      registry: registryOf(id, 3, clock),
      state,
      clock,
      refusalReason: () => server.refusalReason,
    }),
  });
  return made as SnapshotServer;
}

/** A request of replica 1 to replica `server`. */
export const pullRequest = (
  server: number,
  clock: FakeClock,
  through: number | undefined,
  firstChunk: number,
) => registryOf(1, 3, clock).envelope(replicaId(server), { through, firstChunk });

/** Reads a stream to its end while the clock runs. */
export async function collected<Item>(clock: FakeClock, items: AsyncIterable<Item>): Promise<Item[]> {
  const progress: { found: Item[]; outcome: 'reading' | 'ended' | Error } = { found: [], outcome: 'reading' };
  const read = async () => {
    for await (const item of items) progress.found.push(item);
  };
  read().then(
    () => (progress.outcome = 'ended'),
    (error: unknown) => (progress.outcome = error as Error),
  );
  await clock.runUntil(() => progress.outcome !== 'reading', 60_000);
  if (progress.outcome instanceof Error) throw progress.outcome;
  return progress.found;
}

/** Builds a state from chunks. @throws Error if the snapshot is incomplete */
export function builtFrom(chunks: readonly TransferChunk[]): KeyValueStateMachine {
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  const builder = state.builder();
  for (const { chunk } of chunks) builder.take(chunk.content);
  builder.finish();
  builder.install();
  return state;
}
