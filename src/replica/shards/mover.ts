import { isDeepStrictEqual } from 'node:util';
import { Phase, Step, type Holding, type Move, type MoveStep } from '../../../gen/synod/shard/v1/state.js';
import { usedHistoryLimitBytes } from '../../state/limits.js';
import { ReadView } from '../../state/reads/read-view.js';
import { holdingOf, isLeaving, isReadable } from '../../state/shards/holdings.js';
import { groupOf, isVacant, rootGroup } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { pieceBytes, type NextPiece } from '../../state/shards/pieces.js';
import { neededBytesOf, noRoomIn } from '../../state/shards/room.js';
import { keyRangeOf, partsIn, quotedKey } from '../../state/mvcc/spans.js';
import { mapCommand, type ApplyIn, type LocalGroup } from './local-group.js';

const frozenLimitMs = 1000;
const stalledLimitMs = 30_000;
const dropDelayLimitMs = 1000;

/** Drives one move. Each command responds with the state of the move, so any replica can continue it at any time. */
export class Mover {
  readonly #beganMs: number;
  #progressMs: number;
  #frozenMs: number | undefined;
  /** Of the target, as of its last response. */
  #spareBytes = Infinity;

  constructor(
    private readonly move: Move,
    private readonly local: LocalGroup,
    private readonly applyIn: ApplyIn,
  ) {
    this.#beganMs = this.#progressMs = this.#nowMs;
  }

  /** Does what this group can do now, and must be called again while the map has the move. @throws CallError */
  async run(): Promise<void> {
    const { move, local } = this;
    if (this.#isAlone) return this.#endAlone();
    if (local.number === move.target) {
      // The source can have failed after the activation.
      const { phase, floor = 0 } = this.#holding ?? {};
      if (phase === Phase.SERVING) await this.#switch(floor);
      return;
    }
    let source = this.#holding ?? (await this.#step(move.source, Step.BEGIN));
    if (source !== undefined && isLeaving(source)) source = await this.#copy();
    if (source?.phase === Phase.CANCELLED) await this.#undo(source);
    else if (source?.phase === Phase.RELEASED || source?.phase === Phase.DROPPED)
      await this.#complete(source);
  }

  /** Runs beside `run`, which can be waiting for a dead target, and at followers too. @throws CallError */
  async cancelIfStuck(): Promise<void> {
    const { move, local } = this;
    const [holding, nowMs] = [this.#holding, this.#nowMs];
    if (holding === undefined || !isLeaving(holding)) return;
    if (holding.phase === Phase.FROZEN) this.#frozenMs ??= nowMs;
    if (!local.isLeader) this.#progressMs = nowMs;
    const { versions, historyLimitBytes } = local.options.state;
    const { historyBytes, liveBytes, backend } = versions;
    // A large range takes long to copy, and its history is on disk.
    const usualBytes = Math.max(usedHistoryLimitBytes, historyLimitBytes, backend.table ? liveBytes : 0);
    const isStuck =
      nowMs - (this.#frozenMs ?? nowMs) >= frozenLimitMs || nowMs - this.#progressMs >= stalledLimitMs;
    const isUnwanted = partsIn(mapOf(local.sharding).shards, move).some(
      ({ target }) => target !== move.target,
    );
    if (isStuck || isUnwanted) await this.#step(move.source, Step.CANCEL);
    else if (historyBytes > 2 * usualBytes)
      await this.#step(move.source, Step.CANCEL, {
        problem: 'the history grew too fast during the move; split the shard, or retry under less load',
      });
  }

  /** The other group is lost, so this one keeps the keys if it has a complete copy, unless the map says otherwise (S27). */
  async #endAlone(): Promise<void> {
    const { move, local } = this;
    const isSource = local.number === move.source;
    // Neither step changes a move that is far enough to matter, and both return its state as of the log.
    let holding = await this.#step(local.number, isSource ? Step.CANCEL : Step.EXPECT);
    if (!this.#isSwitched) holding = await this.#step(local.number, Step.TAKE_OVER);
    if (holding?.phase === Phase.RELEASED && !this.#isSwitched) return;
    holding = isSource
      ? await this.#repeat(local.number, Step.DROP, Phase.RELEASED)
      : await this.#repeat(local.number, Step.DISCARD, Phase.DISCARDING);
    if (holding?.phase === Phase.SERVING) await this.#switch(local.revision);
    await this.#finish('');
    const isKept = holding !== undefined && isReadable(holding);
    local.options.settings.logger.warn('shard-move-ended', 'ended a move whose other group is lost', {
      ...this.#details,
      isKept,
    });
  }

  /** Returns the state of the source. */
  async #copy(): Promise<Holding | undefined> {
    const { move, local } = this;
    let target = await this.#step(move.target, Step.EXPECT);
    let following: NextPiece | undefined;
    while (target?.phase === Phase.INCOMING && target.cursor !== undefined && local.isLeader) {
      if (target.problem !== '') return this.#step(move.source, Step.CANCEL, { problem: target.problem });
      const fits = target.cursor.pieces > 0 || (await this.#rangeFits());
      // Another replica can have sent a piece that ends elsewhere, and the target checks only their numbers (S9).
      const isNext = isDeepStrictEqual(following?.from, target.cursor);
      const next = isNext ? following : await local.piece(move, target.cursor);
      if (next === undefined) break;
      if (!fits || neededBytesOf(next.piece.versions.length, pieceBytes(next.piece)) > this.#spareBytes)
        return this.#step(move.source, Step.CANCEL, { problem: noRoomIn(move.target) });
      [target, following] = await Promise.all([
        this.#step(move.target, Step.IMPORT, { piece: next.piece }),
        next.isCaughtUp ? undefined : local.piece(move, next.piece.next),
      ]);
      this.#progressMs = this.#nowMs;
      local.copiedBytes.set(move.number, (local.copiedBytes.get(move.number) ?? 0) + pieceBytes(next.piece));
      if (next.isCaughtUp && this.#holding?.phase === Phase.COPYING) await this.#freeze();
    }
    return target?.phase === Phase.COMPLETE ? this.#step(move.source, Step.RELEASE) : this.#holding;
  }

  /** A move that is given up halfway leaves its keys in the history of the target. */
  async #rangeFits(): Promise<boolean> {
    const { move, local } = this;
    if (local.quotaUse.liveBytes <= this.#spareBytes) return true;
    const { state, closing } = local.options;
    const { keyCount, bytes } = await new ReadView(state, local.clock).sizeOf(keyRangeOf(move), () => {
      this.#progressMs = this.#nowMs;
      return closing.aborted;
    });
    return neededBytesOf(keyCount, bytes) <= this.#spareBytes;
  }

  async #freeze(): Promise<void> {
    await this.#step(this.move.source, Step.FREEZE);
    this.#frozenMs ??= this.#nowMs;
  }

  async #complete({ floor }: Holding): Promise<void> {
    const { move } = this;
    await this.#step(move.target, Step.ACTIVATE, { floor });
    const frozenMs = Math.round(this.#nowMs - (this.#frozenMs ?? this.#nowMs));
    await this.#switch(floor);
    // The clients of the range find its new group sooner before the source is busy with its keys.
    await this.local.clock.sleep(Math.min(dropDelayLimitMs, (this.#nowMs - this.#beganMs) / 10));
    await this.#repeat(move.source, Step.DROP, Phase.RELEASED);
    await this.#finish('', frozenMs);
    this.local.counts.moved += 1;
    this.local.counts.frozenMs += frozenMs;
    this.local.options.settings.logger.info('shard-moved', 'moved a shard', { ...this.#details, frozenMs });
  }

  async #undo({ problem }: Holding): Promise<void> {
    await this.#repeat(this.move.target, Step.DISCARD, Phase.DISCARDING);
    await this.#finish(problem);
    this.local.counts.cancelled += 1;
    this.local.options.settings.logger.warn('shard-move-cancelled', 'cancelled the move of a shard', {
      ...this.#details,
      problem,
    });
  }

  async #switch(floor: number): Promise<void> {
    const value = { move: this.move.number, floor, problem: '' };
    if (!this.#isSwitched) await this.applyIn(rootGroup, mapCommand({ $case: 'switch', value }));
  }

  async #finish(problem: string, frozenMs?: number): Promise<void> {
    await this.applyIn(
      rootGroup,
      mapCommand({ $case: 'finish', value: { move: this.move.number, floor: 0, problem, frozenMs } }),
    );
  }

  async #repeat(group: number, step: Step, during: Phase): Promise<Holding | undefined> {
    let holding: Holding | undefined;
    do holding = await this.#step(group, step);
    while (holding?.phase === during);
    return holding;
  }

  async #step(group: number, step: Step, details?: Partial<MoveStep>): Promise<Holding | undefined> {
    const value = { step, move: this.move, piece: undefined, ...details };
    const { holding, spareBytes = Infinity } = await this.applyIn(group, { kind: { $case: 'step', value } });
    if (group === this.move.target) this.#spareBytes = spareBytes;
    return holding;
  }

  get #isSwitched(): boolean {
    const { move, local } = this;
    return partsIn(mapOf(local.sharding).shards, move).every(({ group }) => group === move.target);
  }

  get #isAlone(): boolean {
    const { move, local } = this;
    return [move.source, move.target].some((group) => isVacant(groupOf(mapOf(local.sharding), group)));
  }

  get #holding(): Holding | undefined {
    const { sharding } = this.local;
    return sharding && holdingOf(sharding, this.move);
  }

  get #details(): Record<string, unknown> {
    const { number, start, target } = this.move;
    return { move: number, start: quotedKey(start), target };
  }

  get #nowMs(): number {
    return this.local.options.settings.clock.now();
  }
}
