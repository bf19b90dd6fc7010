import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import { checkChunk, isKeepalive, type SnapshotChunk } from '../../replicated-log/snapshot-chunks.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { StorageFailure } from '../../storage/errors.js';
import { NoSpaceError } from '../../storage/disk.js';
import type { SnapshotFiles, SnapshotFileWriter } from '../../storage/snapshots/files.js';
import { IncomingRows } from '../state-file/incoming-rows.js';
import { IncomingState } from '../state-file/incoming.js';
import type { StateKeeper } from '../state-file/keeper.js';
import type { LogReceiver } from './log-receiver.js';
import type { PullRequest, SnapshotLink, TransferChunk } from './transfer.js';

/** A transfer without progress for this long is cancelled. */
const stallLimitMs = 5000;
const firstBackoffMs = 100;
const backoffLimitMs = 2000;
/** Another peer would send a large state from its start, so the same one is asked this often first. */
const resumeAttempts = 5;
const chunksPerReport = 2048;

export interface SnapshotFetcherOptions {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, SnapshotLink>;
  readonly state: Pick<KeyValueStateMachine, 'builder'>;
  readonly keeper?: StateKeeper | undefined;
  readonly log: Pick<ReplicatedLog<unknown>, 'applied' | 'installSnapshot'>;
  /** Without it, only snapshots are requested. */
  readonly logReceiver?: Pick<LogReceiver, 'take' | 'finish'>;
  /** Undefined if the replica runs in memory. */
  readonly snapshots: SnapshotFiles | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Frees the reserved disk space (R15). */
  readonly releaseReserve?: () => Promise<void>;
  /** Called when a snapshot is durable and installed. */
  readonly onInstalled: (through: Slot) => Promise<void>;
  /** Called after an I/O error or a broken invariant. The replica must stop. */
  readonly onFailure: (error: unknown) => void;
}

/** A partially received snapshot. */
interface Download {
  /** Can rise while rows arrive. */
  through: Slot;
  readonly incoming: IncomingState | IncomingRows;
  /** Undefined once the state goes to a state file. */
  writer: SnapshotFileWriter | undefined;
  nextChunk: number;
  /** Attempts since the last chunk. */
  failures: number;
}

async function discard(download: Download | undefined): Promise<void> {
  await download?.writer?.cancel();
  await download?.incoming.cancel();
}

/** Runs while the next chunk is awaited. */
class StallLimit {
  #timer: Timer | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly onStalled: () => void,
  ) {
    this.start();
  }

  start(): void {
    this.#timer?.cancel();
    this.#timer = this.clock.timer(stallLimitMs, this.onStalled);
  }

  readonly extend = (): void => {
    if (this.#timer !== undefined) this.start();
  };

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}

/** A failure of the local disk, not of the transfer. */
class LocalFailure extends Error {
  constructor(cause: unknown) {
    super('cannot store a snapshot', { cause });
  }
}

/** The partial snapshot must be discarded: it is damaged or does not fit on the disk. */
class UnusableSnapshot extends Error {}
class NoSpaceForSnapshot extends UnusableSnapshot {}

/**
 * Fetches the state from a peer when the missing log entries are compacted (R12). The chunks are verified, written to disk
 * and built into a new state, which then replaces the current one in one turn. An interrupted transfer resumes, or starts
 * again if the peer has a newer snapshot. A peer that has the missing entries in its backlog sends these instead (R24).
 *
 * A large state first comes as the rows of the peer's file. If that fails for any reason, the further attempts fetch snapshots.
 */
export class SnapshotFetcher {
  readonly #options: SnapshotFetcherOptions;
  readonly #closing = new AbortController();
  /** The own log lacks everything through this slot. */
  #missingThrough = -1;
  /** A peer has compacted the slots through this one, as it says. Forgotten after each complete transfer. */
  #compactedThrough = -1;
  #isFetching = false;
  #hasTriedRows = false;
  #work: Promise<void> = Promise.resolve();

  constructor(options: SnapshotFetcherOptions) {
    this.#options = options;
  }

  get isFetching(): boolean {
    return this.#isFetching;
  }

  /**
   * Fetches snapshots until the state includes slot `through`.
   * @param peer has reported the slots as compacted, and is asked first. One complete snapshot is enough then: if it does not
   * include `through`, the peer reports again what it has compacted.
   */
  fetchThrough(through: Slot, peer?: ReplicaId): void {
    if (peer === undefined) this.#missingThrough = Math.max(this.#missingThrough, through);
    else this.#compactedThrough = Math.max(this.#compactedThrough, through);
    if (!this.#isFetching && !this.#closing.signal.aborted) this.#work = this.#run(peer);
  }

  /** Resolves when no write is in progress. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#work;
  }

  async #run(first: ReplicaId | undefined): Promise<void> {
    const { registry, clock, onFailure } = this.#options;
    this.#isFetching = true;
    this.#hasTriedRows = false;
    // The members can change between two attempts.
    const peers = () => [
      ...(first === undefined ? [] : [first]),
      ...registry.peers.filter((peer) => peer !== first),
    ];
    let backoffMs = firstBackoffMs;
    let download: Download | undefined;
    try {
      for (let attempt = 0; this.#isNeeded() && peers().length > 0;) {
        const peer = peers()[attempt % peers().length];
        if (peer !== undefined) download = await this.#fetchFrom(peer, download);
        if (download?.incoming instanceof IncomingRows) {
          await discard(download);
          download = undefined;
        }
        await this.#options.logReceiver?.finish();
        if (!this.#isNeeded()) break;
        if (download?.incoming.isOnDisk !== true || (download.failures += 1) >= resumeAttempts) attempt += 1;
        await clock.sleep(backoffMs, this.#closing.signal);
        backoffMs = Math.min(2 * backoffMs, backoffLimitMs);
      }
    } catch (error) {
      onFailure(error instanceof LocalFailure ? error.cause : error);
    } finally {
      await discard(download).catch(() => undefined);
      this.#isFetching = false;
    }
  }

  #isNeeded(): boolean {
    const { log } = this.#options;
    const target = Math.max(this.#missingThrough, this.#compactedThrough);
    return !this.#closing.signal.aborted && (log.applied ?? -1) < target;
  }

  /** Returns the partial snapshot if the transfer was interrupted, for the next attempt. */
  async #fetchFrom(peer: ReplicaId, before: Download | undefined): Promise<Download | undefined> {
    const { registry, links, logReceiver, logger, clock } = this.#options;
    const link = links.get(peer);
    if (link === undefined) return before;
    let download = before;
    const stalled = new AbortController();
    const stop = () => stalled.abort();
    this.#closing.signal.addEventListener('abort', stop, { once: true });
    const stall = new StallLimit(clock, stop);
    try {
      const request = this.#requestFor(download);
      const chunks = link.pullSnapshot(registry.envelope(peer, request), {
        signal: stalled.signal,
        onDelay: stall.extend,
      });
      for await (const { header, body } of chunks) {
        registry.acceptHeader(header);
        stall.cancel();
        const { firstSlot, through, chunk } = body;
        if (firstSlot !== undefined) {
          if (request.nextSlot === undefined) throw new Error('a part of the log was not requested');
          await logReceiver?.take({ firstSlot, through, content: chunk.content, crc: chunk.crc });
          stall.start();
          continue;
        }
        // A replica that was only slow to apply its log can catch up long before a large state has arrived.
        if (!this.#isNeeded()) {
          stop();
          break;
        }
        if (body.fileBytes !== undefined && request.rowsAboveBytes === undefined)
          throw new Error('the rows of a state file were not requested');
        if (download?.incoming instanceof IncomingRows) download.through = through;
        if (download?.through !== body.through) {
          await discard(download);
          download = await this.#begin(body);
        }
        await this.#receive(download, body.chunk);
        if (body.chunk.last) {
          await this.#finish(download);
          this.#compactedThrough = -1;
          return undefined;
        }
        stall.start();
      }
    } catch (error) {
      if (error instanceof LocalFailure) throw error;
      logger.warn('snapshot-transfer-failed', 'snapshot transfer failed', {
        peer,
        chunk: download?.nextChunk ?? 0,
        why: String(error),
      });
      if (error instanceof UnusableSnapshot) {
        await discard(download);
        if (error instanceof NoSpaceForSnapshot) await asLocalFailure(this.#options.releaseReserve?.());
        return undefined;
      }
    } finally {
      stall.cancel();
      this.#closing.signal.removeEventListener('abort', stop);
    }
    return download;
  }

  /** The log is of no use to a replica that has lost its state, or has begun with a snapshot. */
  #requestFor(download: Download | undefined): PullRequest {
    if (download !== undefined) return { through: download.through, firstChunk: download.nextChunk };
    const { log, logReceiver, keeper } = this.#options;
    const { applied } = log;
    const takesLog = logReceiver !== undefined && applied !== undefined && applied >= this.#missingThrough;
    const takesRows = keeper?.options.files.isSupported === true && !this.#hasTriedRows;
    return {
      through: undefined,
      firstChunk: 0,
      ...(takesLog && { nextSlot: applied + 1 }),
      ...(takesRows && { rowsAboveBytes: keeper.options.memoryBytes }),
    };
  }

  async #receive(download: Download, chunk: SnapshotChunk): Promise<void> {
    checkChunk(chunk, download.nextChunk);
    if (isKeepalive(chunk)) return;
    await asUnusable(download.incoming.take(chunk.content));
    if (download.incoming.isOnDisk) {
      await download.writer?.cancel();
      download.writer = undefined;
      // A chunk that is already received would follow in the same turn.
      await this.#options.clock.sleep(0);
    }
    await asLocalFailure(download.writer?.write(chunk.content));
    download.nextChunk += 1;
    download.failures = 0;
    if (download.nextChunk % chunksPerReport === 0)
      this.#options.logger.info('snapshot-progress', 'receiving a snapshot', {
        through: download.through,
        percent: download.incoming.percent,
      });
  }

  async #begin({ through, fileBytes }: TransferChunk): Promise<Download> {
    const { state, keeper, snapshots, logger } = this.#options;
    logger.info('snapshot-fetched', 'fetching a snapshot', { through });
    if (fileBytes !== undefined && keeper !== undefined) {
      this.#hasTriedRows = true;
      const incoming = new IncomingRows(state, keeper.options, fileBytes, this.#closing.signal);
      return { through, incoming, writer: undefined, nextChunk: 0, failures: 0 };
    }
    const writer = await asLocalFailure(snapshots?.begin(through));
    return {
      through,
      incoming: new IncomingState(state, keeper?.options),
      writer,
      nextChunk: 0,
      failures: 0,
    };
  }

  async #finish(download: Download): Promise<void> {
    const { through, incoming } = download;
    const built = await asUnusable(incoming.finish());
    if (built.through !== through)
      throw new UnusableSnapshot(`a snapshot of slot ${through} contains slot ${built.through ?? 'none'}`);
    const install = (): Promise<void> => this.#install(download);
    await asLocalFailure(this.#options.keeper?.exclusively(install) ?? install());
  }

  async #install(download: Download): Promise<void> {
    const { log, logger, snapshots, onInstalled } = this.#options;
    const { through, incoming, writer } = download;
    if (through <= (log.applied ?? -1)) return discard(download);
    await writer?.commit();
    await incoming.install((install) => log.installSnapshot(through, install));
    if (writer !== undefined) await snapshots?.removeOlder(through);
    await onInstalled(through);
    if (incoming instanceof IncomingRows)
      logger.info('state-file-copied', 'copied and verified the state file of a peer', { through });
    logger.info('snapshot-installed', 'installed a snapshot', { through });
  }
}

/** Rethrows an error as a LocalFailure. A full disk only fails the transfer, since space may be freed later. */
async function asLocalFailure<Value>(work: Promise<Value> | undefined): Promise<Value | undefined> {
  try {
    return await work;
  } catch (error) {
    throw error instanceof NoSpaceError ? new NoSpaceForSnapshot(error.message) : new LocalFailure(error);
  }
}

/** Rethrows an error as an UnusableSnapshot, unless it comes from the disk. */
async function asUnusable<Value>(work: Promise<Value>): Promise<Value> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof StorageFailure) throw new LocalFailure(error);
    throw error instanceof NoSpaceError
      ? new NoSpaceForSnapshot(error.message)
      : new UnusableSnapshot(errorMessage(error));
  }
}
