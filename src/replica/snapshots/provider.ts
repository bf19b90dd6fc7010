import { encodeCommand } from '../../state/parts/command.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { PeerRefusal, type PeerRegistry } from '../../replicated-log/peer-registry.js';
import {
  keepaliveFor,
  keepaliveMs,
  numberedSteps,
  type SnapshotChunk,
} from '../../replicated-log/snapshot-chunks.js';
import type { Snapshotable, StateSnapshot } from '../../replicated-log/state-machine.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { ProposableLog } from '../requests/frontend.js';
import type { Backlog } from './backlog.js';
import type { RowChunks } from './row-chunks.js';
import type { PullRequest, TransferChunk } from './transfer.js';

/** A transfer holds back log truncation for 10 minutes; then it must restart with a newer snapshot (R12). */
const transferLimitMs = 10 * 60_000;
/** It may take longer while it advances, and its receiver has this much time for each chunk. */
const chunkLimitMs = 100;

const isKeepaliveDue = ({ isOnDisk }: StateSnapshot, silentMs: number): boolean =>
  isOnDisk === true && silentMs >= keepaliveMs;

/** More chunks than a broken connection can lose. */
const keptChunks = 128;

/** A snapshot on its way to one peer. It remembers its position, so that a resumed transfer does not read the state again. */
class Transfer {
  hasFailed = false;
  #steps: Iterator<SnapshotChunk | undefined, void>;
  #recent: SnapshotChunk[] = [];
  /** The furthest chunk so far. A transfer that keeps starting again makes no progress. */
  #furthest = { number: -1, sentMs: -Infinity };

  constructor(
    readonly through: Slot,
    readonly snapshot: StateSnapshot,
    private readonly startedAtMs: number,
  ) {
    this.#steps = numberedSteps(snapshot);
  }

  get endMs(): number {
    const { number, sentMs } = this.#furthest;
    return Math.max(
      this.startedAtMs + Math.max(transferLimitMs, chunkLimitMs * number),
      sentMs + catchUpStallMs,
    );
  }

  onSent({ number }: SnapshotChunk, sentMs: number): void {
    if (number > this.#furthest.number) this.#furthest = { number, sentMs };
  }

  hasChunk(number: number): boolean {
    const latest = this.#recent.at(-1);
    return !this.hasFailed && (latest?.last !== true || number <= latest.number);
  }

  /** Does one step of work, and returns the chunk if that has reached it. */
  approach(number: number): SnapshotChunk | undefined {
    if (number < (this.#recent[0]?.number ?? 0))
      [this.#steps, this.#recent] = [numberedSteps(this.snapshot), []];
    if (number > (this.#recent.at(-1)?.number ?? -1)) {
      // A generator that has thrown cannot continue.
      this.hasFailed = true;
      const { value, done = false } = this.#steps.next();
      this.hasFailed = done;
      if (value !== undefined && this.#recent.push(value) > keptChunks) this.#recent.shift();
    }
    return this.#recent.findLast((chunk) => chunk.number === number);
  }
}

/** The rows of the state file on their way to one peer, or in its verification. They need the later log, but no history. */
interface RowTransfer {
  readonly through: Slot;
  readonly endMs: number;
  readonly snapshot: Pick<StateSnapshot, 'isOnDisk' | 'hold'>;
}

/** A peer that receives the backlog, or has installed a state file and receives the log that was written meanwhile. */
interface CatchUp {
  readonly through: Slot;
  readonly target: Slot;
  readonly endMs: number;
}

const catchUpStallMs = 60_000;

export interface SnapshotProviderOptions {
  readonly registry: PeerRegistry;
  readonly state: Snapshotable & Pick<KeyValueStateMachine, 'applied'>;
  readonly clock: Clock;
  /** Why this replica must not serve its state (R13); undefined if it may. */
  readonly refusalReason: () => string | undefined;
  readonly backlog?: Pick<Backlog, 'read'> | undefined;
  /** Returns undefined if the peer gets a snapshot. */
  readonly newRowChunks?: (peerMemoryBytes: number) => RowChunks | undefined;
}

const unavailable = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message });

const pauseAfterStep = (snapshot: StateSnapshot, clock: Clock): Promise<void> =>
  snapshot.takeLoad?.()?.then(() => clock.sleep(0)) ?? clock.sleep(0);

/** Waits until the local state includes every write that completed before this call. @throws LogError */
export async function readyToSave(
  log: ProposableLog,
  { applied }: Pick<KeyValueStateMachine, 'applied'>,
  signal: CancelSignal,
): Promise<void> {
  if (applied !== undefined) return log.readBarrier(signal);
  // A snapshot covers at least one slot, and a new cluster has none.
  await log.propose({ command: encodeCommand({ kind: 'get', key: 'none' }), signal });
}

/** The current state in chunks. @throws CallError if no slot has been applied */
export async function* snapshotChunks(state: Snapshotable, clock: Clock): AsyncIterable<TransferChunk> {
  const snapshot = state.snapshot();
  const { through } = snapshot;
  if (through === undefined) throw unavailable('nothing has been applied yet, so there is nothing to save');
  let next = 0;
  let sentMs = clock.now();
  for (const chunk of numberedSteps(snapshot)) {
    if (chunk !== undefined) next += 1;
    if (chunk !== undefined || isKeepaliveDue(snapshot, clock.now() - sentMs)) {
      yield { through, chunk: chunk ?? keepaliveFor(next) };
      sentMs = clock.now();
    }
    await pauseAfterStep(snapshot, clock);
  }
}

/** Serves snapshots to peers that need compacted log entries. A snapshot is the state at the time of the request. */
export class SnapshotProvider {
  readonly #options: SnapshotProviderOptions;
  readonly #transfers = new Map<ReplicaId, Transfer | RowTransfer>();
  readonly #rowStreams = new Map<ReplicaId, RowChunks>();
  readonly #catchUps = new Map<ReplicaId, CatchUp>();

  constructor(options: SnapshotProviderOptions) {
    this.#options = options;
  }

  /** Whether the replica has a state that no peer disputes (R13). */
  get hasUsableState(): boolean {
    const { state, refusalReason } = this.#options;
    return state.applied !== undefined && refusalReason() === undefined;
  }

  /** Peers that receive a snapshot, or catch up after one, need the log after these slots. */
  activeTransferSlots(): Slot[] {
    this.#removeExpired();
    return [...this.#transfers.values(), ...this.#catchUps.values()].map(({ through }) => through);
  }

  #removeExpired(): void {
    for (const [peer, { endMs }] of this.#catchUps)
      if (this.#options.clock.now() > endMs) this.#catchUps.delete(peer);
    for (const [peer, { endMs, snapshot }] of this.#transfers) {
      snapshot.hold?.();
      if (this.#options.clock.now() > endMs) this.#transfers.delete(peer);
    }
  }

  /** Ends the transfer to a peer that has all decisions through the snapshot's slot and at least one more. */
  onPeerProgress(peer: ReplicaId, through: Slot): void {
    const transfer = this.#transfers.get(peer);
    const { state, clock } = this.#options;
    const endMs = clock.now() + catchUpStallMs;
    if (transfer !== undefined && through > transfer.through) {
      this.#transfers.delete(peer);
      // After a long transfer the log is far above its limit, and a truncation would call for the next transfer.
      if (transfer.snapshot.isOnDisk === true)
        this.#catchUps.set(peer, { through, target: state.applied ?? through, endMs });
    }
    const catchUp = this.#catchUps.get(peer);
    if (catchUp === undefined) return;
    if (through >= catchUp.target) this.#catchUps.delete(peer);
    else if (through > catchUp.through) this.#catchUps.set(peer, { ...catchUp, through, endMs });
  }

  /** @throws PeerRefusal */
  async *handlePull(
    { header, body }: Envelope<PullRequest>,
    signal: CancelSignal,
  ): AsyncIterable<Envelope<TransferChunk>> {
    const { registry, clock, refusalReason, newRowChunks } = this.#options;
    registry.acceptHeader(header);
    const reason = refusalReason();
    if (reason !== undefined) throw new PeerRefusal('closed', reason);
    this.#rowStreams.get(header.from)?.close();
    if (body.nextSlot !== undefined && (yield* this.#sendLog(header.from, body.nextSlot, signal))) return;
    const rows = body.rowsAboveBytes === undefined ? undefined : newRowChunks?.(body.rowsAboveBytes);
    if (rows !== undefined) return yield* this.#sendRows(header.from, rows, signal);
    const transfer = this.#transferTo(header.from, body.through);
    let next = transfer.through === body.through ? body.firstChunk : 0;
    let sentMs = clock.now();
    while (!signal.aborted && transfer.hasChunk(next)) {
      const chunk = transfer.approach(next);
      if (chunk !== undefined) {
        next += 1;
        transfer.onSent(chunk, clock.now());
      }
      if (chunk !== undefined || isKeepaliveDue(transfer.snapshot, clock.now() - sentMs)) {
        yield registry.envelope(header.from, {
          through: transfer.through,
          chunk: chunk ?? keepaliveFor(next),
        });
        sentMs = clock.now();
      }
      await pauseAfterStep(transfer.snapshot, clock);
    }
  }

  /** The current state in chunks. @throws CallError if no slot has been applied */
  chunks(): AsyncIterable<TransferChunk> {
    const { state, clock } = this.#options;
    return snapshotChunks(state, clock);
  }

  /** Sends the applied slots from one on, until none is left. Returns false if the first one is not there. */
  async *#sendLog(
    peer: ReplicaId,
    firstSlot: Slot,
    signal: CancelSignal,
  ): AsyncGenerator<Envelope<TransferChunk>, boolean> {
    const { registry, state, clock, backlog } = this.#options;
    let number = 0;
    for (let slot = firstSlot; !signal.aborted; number += 1) {
      const part = await backlog?.read(slot);
      if (part === undefined) break;
      const { through, content, crc } = part;
      const endMs = clock.now() + catchUpStallMs;
      this.#transfers.delete(peer);
      this.#catchUps.set(peer, { through: firstSlot - 1, target: state.applied ?? through, endMs });
      const chunk = { number, content, crc, last: false };
      yield registry.envelope(peer, { firstSlot: part.firstSlot, through, chunk });
      await clock.sleep(0);
      slot = through + 1;
    }
    return number > 0;
  }

  async *#sendRows(
    peer: ReplicaId,
    rows: RowChunks,
    signal: CancelSignal,
  ): AsyncGenerator<Envelope<TransferChunk>, void> {
    const { registry, clock, refusalReason } = this.#options;
    this.#rowStreams.set(peer, rows);
    try {
      for await (const body of rows.read(signal)) {
        // The copy includes slots that are applied after the request (R13).
        const reason = refusalReason();
        if (reason !== undefined) throw new Error(reason);
        const endMs = clock.now() + Math.max(transferLimitMs, chunkLimitMs * body.chunk.number);
        this.#transfers.set(peer, { through: body.through, endMs, snapshot: { isOnDisk: true } });
        yield registry.envelope(peer, body);
      }
    } catch (error) {
      throw unavailable(errorMessage(error));
    } finally {
      if (this.#rowStreams.get(peer) === rows) this.#rowStreams.delete(peer);
    }
  }

  #transferTo(peer: ReplicaId, requested: Slot | undefined): Transfer {
    this.#removeExpired();
    const current = this.#transfers.get(peer);
    if (current instanceof Transfer && current.through === requested && !current.hasFailed) return current;
    const snapshot = this.#options.state.snapshot();
    if (snapshot.through === undefined) {
      throw new PeerRefusal('closed', `replica ${this.#options.registry.me} has applied nothing yet`);
    }
    const transfer = new Transfer(snapshot.through, snapshot, this.#options.clock.now());
    this.#transfers.set(peer, transfer);
    return transfer;
  }
}
