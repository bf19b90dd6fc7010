import type { ShardMap } from '../../../gen/synod/shard/v1/state.js';
import type { Timer } from '../../runtime/clock.js';
import { copyStamp } from '../../state/shards/commands.js';
import { groupOf, movesOf, rootGroup } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { mapCommand, type ApplyIn, type LocalGroup } from './local-group.js';
import { MapCopies } from './map-copies.js';
import { Mover } from './mover.js';

const intervalMs = { moving: 100, idle: 500 } as const;
/** After a move, until the map can show it. */
const settleMs = 200;
/** Timers can fire slightly early. */
const secondMs = 980;
/** The responses to the last transactions before a move, and to their retries, are built from the erased history. */
const defaultPurgeDelayMs = 5000;

/** What a replica does for the shards in the background. Nothing runs in a cluster without shards. */
export class ShardDuties {
  #movers = new Map<number, Mover>();
  readonly copies: MapCopies;
  #timer: Timer | undefined;
  #secondMs = -Infinity;
  /** The erasures through this revision were known at this time. */
  #erased = { revision: 0, atMs: 0 };

  constructor(
    private readonly local: LocalGroup,
    private readonly applyIn: ApplyIn,
  ) {
    const { state, phase, closing } = local.options;
    this.copies = new MapCopies(local, applyIn);
    let stamp = 0;
    const onChange = (): void => {
      if (local.sharding === undefined || copyStamp(state.administration) === stamp) return;
      stamp = copyStamp(state.administration);
      this.#schedule(0);
    };
    closing.addEventListener('abort', () => this.#timer?.cancel());
    phase.whenOpen(() => {
      state.changed.add(onChange);
      onChange();
    });
  }

  #schedule(delayMs: number): void {
    const { settings, closing } = this.local.options;
    this.#timer?.cancel();
    if (!closing.aborted) this.#timer = settings.clock.timer(delayMs, () => this.#tick());
  }

  #tick(): void {
    const { local, applyIn } = this;
    const { isLeader, number: own } = local;
    const map = mapOf(local.sharding);
    const moves = movesOf(map, own);
    this.#movers = new Map(
      moves.map((move) => [move.number, this.#movers.get(move.number) ?? new Mover(move, local, applyIn)]),
    );
    this.#schedule(moves.length > 0 ? intervalMs.moving : intervalMs.idle);
    for (const [number, mover] of this.#movers) {
      local.tasks.start(`cancel move ${number}`, () => mover.cancelIfStuck());
      if (isLeader) local.tasks.start(`run move ${number}`, () => mover.run(), settleMs);
    }
    for (const number of local.copiedBytes.keys())
      if (!this.#movers.has(number)) local.copiedBytes.delete(number);
    if (local.clock.now() - this.#secondMs >= secondMs) {
      this.#secondMs = local.clock.now();
      local.eachSecond.emit();
    }
    this.#purge();
    if (!isLeader) return;
    local.tasks.start('announce the addresses', () => this.#announce(map));
    if (own === rootGroup) this.copies.sendDue();
  }

  #purge(): void {
    const { clock, options } = this.local;
    const { state, settings } = options;
    const { purgeDelayMs = defaultPurgeDelayMs } = settings;
    if (!state.isBetweenSlots || clock.now() < this.#erased.atMs + purgeDelayMs) return;
    state.versions.backend.purge(this.#erased.revision);
    this.#erased = { revision: this.local.revision, atMs: clock.now() };
  }

  /** A client address is unknown while its replica is down, which is no reason to remove it. */
  async #announce(map: ShardMap): Promise<void> {
    const [listed, value] = [groupOf(map, this.local.number), this.local.describe()];
    if (listed === undefined) return;
    const isListed =
      value.peerAddresses.join() === listed.peerAddresses.join() &&
      value.clientAddresses.every((address) => listed.clientAddresses.includes(address));
    if (!isListed) await this.applyIn(rootGroup, mapCommand({ $case: 'announce', value }));
  }
}
