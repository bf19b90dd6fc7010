import { encodeCommand } from '../../state/codec/command.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { PeerRefusal, type PeerRegistry } from '../../replicated-log/peer-registry.js';
import { numberedChunks } from '../../replicated-log/snapshot-chunks.js';
import type { Snapshotable, StateSnapshot } from '../../replicated-log/state-machine.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { ProposableLog } from '../frontend.js';
import type { PullRequest, TransferChunk } from './transfer.js';

/** A transfer holds back log truncation for at most 10 minutes; then it must restart with a newer snapshot (R12). */
const transferLimitMs = 10 * 60_000;

interface Transfer {
  readonly through: Slot;
  readonly snapshot: StateSnapshot;
  readonly startedAtMs: number;
}

export interface SnapshotProviderOptions {
  readonly registry: PeerRegistry;
  readonly state: Snapshotable;
  readonly clock: Clock;
  /** Why this replica must not serve its state (R13); undefined if it may. */
  readonly refusalReason: () => string | undefined;
}

const unavailable = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message });

/** Waits until the local state includes every write that completed before this call. @throws LogError */
export async function readyToSave(
  log: ProposableLog,
  { applied }: Pick<KeyValueStateMachine, 'applied'>,
  signal: CancelSignal,
): Promise<void> {
  if (applied !== undefined) return log.readBarrier(signal);
  // A snapshot covers at least one slot, and a new cluster has none.
  await log.propose(encodeCommand({ kind: 'get', key: 'none' }), signal);
}

/** The current state in chunks. @throws CallError if no slot has been applied */
export async function* snapshotChunks(state: Snapshotable, clock: Clock): AsyncIterable<TransferChunk> {
  const snapshot = state.snapshot();
  const { through } = snapshot;
  if (through === undefined) throw unavailable('nothing has been applied yet, so there is nothing to save');
  for (const chunk of numberedChunks(snapshot, 0)) {
    yield { through, chunk };
    await clock.sleep(0);
  }
}

/** Serves snapshots to peers that need compacted log entries. A snapshot is the state at the time of the request. */
export class SnapshotProvider {
  readonly #options: SnapshotProviderOptions;
  readonly #transfers = new Map<ReplicaId, Transfer>();

  constructor(options: SnapshotProviderOptions) {
    this.#options = options;
  }

  /** The slots of the snapshots in transfer. Their peers will need the log after these slots. */
  activeTransferSlots(): Slot[] {
    this.#removeExpired();
    return [...this.#transfers.values()].map(({ through }) => through);
  }

  #removeExpired(): void {
    for (const [peer, { startedAtMs }] of this.#transfers) {
      if (this.#options.clock.now() - startedAtMs > transferLimitMs) this.#transfers.delete(peer);
    }
  }

  /** Ends the transfer to a peer that has all decisions through the snapshot's slot and at least one more. */
  onPeerProgress(peer: ReplicaId, through: Slot): void {
    const transfer = this.#transfers.get(peer);
    if (transfer !== undefined && through > transfer.through) this.#transfers.delete(peer);
  }

  /** @throws PeerRefusal */
  async *handlePull(
    { header, body }: Envelope<PullRequest>,
    signal: CancelSignal,
  ): AsyncIterable<Envelope<TransferChunk>> {
    const { registry, clock, refusalReason } = this.#options;
    registry.acceptHeader(header);
    const reason = refusalReason();
    if (reason !== undefined) throw new PeerRefusal('closed', reason);
    const transfer = this.#transferTo(header.from, body.through);
    const first = transfer.through === body.through ? body.firstChunk : 0;
    for (const chunk of numberedChunks(transfer.snapshot, first)) {
      if (signal.aborted) return;
      yield registry.envelope(header.from, { through: transfer.through, chunk });
      await clock.sleep(0);
    }
  }

  /** The current state in chunks. @throws CallError if no slot has been applied */
  chunks(): AsyncIterable<TransferChunk> {
    const { state, clock } = this.#options;
    return snapshotChunks(state, clock);
  }

  #transferTo(peer: ReplicaId, requested: Slot | undefined): Transfer {
    this.#removeExpired();
    const current = this.#transfers.get(peer);
    if (current !== undefined && current.through === requested) return current;
    const snapshot = this.#options.state.snapshot();
    if (snapshot.through === undefined) {
      throw new PeerRefusal('closed', `replica ${this.#options.registry.me} has applied nothing yet`);
    }
    const transfer = { through: snapshot.through, snapshot, startedAtMs: this.#options.clock.now() };
    this.#transfers.set(peer, transfer);
    return transfer;
  }
}
