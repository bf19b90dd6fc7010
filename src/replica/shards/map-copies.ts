import type { Group, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { bufferOf } from '../../runtime/bytes.js';
import { initialAdministration } from '../../state/administration.js';
import { hasProtection } from '../../state/auth/auth.js';
import { encodeAdministration } from '../../state/codec/administration-wire.js';
import { copyStamp } from '../../state/shards/commands.js';
import { emptyMap, rootGroup } from '../../state/shards/map.js';
import { differenceOf } from '../../state/shards/map-differences.js';
import { mapOf } from '../../state/shards/map-versions.js';
import type { ApplyIn, LocalGroup } from './local-group.js';

interface Confirmed {
  readonly stamp: number;
  readonly map: ShardMap;
  readonly atMs: number;
  /** The group runs 0.8.0 at state version 17, and has ignored the mark of protection. */
  readonly isIncomplete: boolean;
}

/** With more groups than this, each learns of the moves of others only now and then. An old map costs one more hop. */
const eagerGroups = 32;
const lazyMsPerGroup = 30;
/** Each copy is an entry in the log of its group, whose state version can be held for days. */
const incompleteRetryMs = 10_000;

/** Brings the map, the users and the quotas from group 1 to the others. */
export class MapCopies {
  /** By cluster id. */
  readonly #confirmed = new Map<string, Confirmed>();
  /** The last version that has changed the moves or borders of each group. */
  readonly #needed = new Map<number, number>();
  #last = emptyMap;
  #lastTurn: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly local: LocalGroup,
    private readonly applyIn: ApplyIn,
  ) {}

  sendDue(): void {
    const { sharding, clock, tasks, options } = this.local;
    const [{ groups, shards, moves, version }, stamp, nowMs] = [
      mapOf(sharding),
      copyStamp(options.state.administration),
      clock.now(),
    ];
    const ended = new Set(this.#last.moves);
    const begun = moves.filter((move) => !ended.delete(move));
    for (const { source, target } of [...begun, ...ended])
      this.#needed.set(source, version).set(target, version);
    if (this.#last.shards.length !== shards.length)
      for (const { group } of differenceOf(this.#last, mapOf(sharding)).shards)
        this.#needed.set(group, version);
    this.#last = mapOf(sharding);
    const canWait = (confirmed: Confirmed, group: Group): boolean =>
      groups.length > eagerGroups &&
      nowMs - confirmed.atMs < lazyMsPerGroup * groups.length &&
      confirmed.map.groups === groups &&
      confirmed.stamp - confirmed.map.version === stamp - version &&
      !this.#isBehind(group);
    for (const group of groups) {
      const confirmed = this.#confirmed.get(group.clusterId);
      if (
        group.number === rootGroup ||
        !this.#isDue(group.clusterId, stamp) ||
        (confirmed && canWait(confirmed, group))
      )
        continue;
      tasks.start(`copy the map to group ${group.number}`, async () => {
        do await this.send(group);
        while (this.#isBehind(group));
      });
    }
  }

  #isDue(clusterId: string, stamp: number): boolean {
    const confirmed = this.#confirmed.get(clusterId);
    if (confirmed?.stamp !== stamp) return (confirmed?.stamp ?? 0) < stamp;
    return confirmed.isIncomplete && this.local.clock.now() - confirmed.atMs >= incompleteRetryMs;
  }

  #isBehind({ number, clusterId }: Group): boolean {
    return (this.#confirmed.get(clusterId)?.map.version ?? 0) < (this.#needed.get(number) ?? 0);
  }

  /** Resolves when a group has the present map and users. @throws CallError */
  async send({ number: group, clusterId }: Group): Promise<void> {
    // Hundreds of copies in one turn of the event loop would delay the heartbeats.
    if (mapOf(this.local.sharding).groups.length > eagerGroups)
      await (this.#lastTurn = this.#lastTurn.then(() => this.local.clock.sleep(0)));
    const { revision, clock, options } = this.local;
    const { auth, fence, quotas, sharding } = options.state.administration;
    const [stamp, map] = [copyStamp(options.state.administration), mapOf(sharding)];
    if (!this.#isDue(clusterId, stamp)) return;
    const administration = bufferOf(encodeAdministration({ ...initialAdministration, auth, fence, quotas }));
    const whole = { group, map, administration, revision };
    // After a restart of this replica, most groups are up to date.
    const basis = this.#confirmed.get(clusterId)?.map ?? map;
    const value = { ...whole, map: differenceOf(basis, map), basis: basis.version };
    let result = await this.applyIn(group, { kind: { $case: 'copy', value } });
    if (result.hasMore) result = await this.applyIn(group, { kind: { $case: 'copy', value: whole } });
    const isIncomplete = hasProtection(auth) && result.isProtected !== true;
    if (this.#isDue(clusterId, stamp))
      this.#confirmed.set(clusterId, { stamp, map, atMs: clock.now(), isIncomplete });
  }
}
