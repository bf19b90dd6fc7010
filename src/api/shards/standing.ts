// A group that was taken for lost can return, and would then acknowledge writes that no client reads. No group calls it any more, so it has
// to ask. Any group with a later map can respond that it is no longer listed, and it then releases all of its keys (S24). It must never
// do so because of an earlier map, or because of silence: groups serve while group 1 is down.

import type { ExchangeRequest } from '../../../gen/synod/group/v1/group.js';
import { Step, type Group, type ShardResult } from '../../../gen/synod/shard/v1/state.js';
import { removedText, replacedText, type LocalGroup } from '../../replica/shards/local-group.js';
import { noResult } from '../../state/shards/commands.js';
import { isReadable, lastMoveNumber } from '../../state/shards/holdings.js';
import { groupOf, rootGroup } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import type { Span } from '../../state/mvcc/spans.js';
import { notSent } from './group-stream.js';
import type { GroupLinks } from './links.js';

/** Group 1 sends the level once a second. */
const forgottenAfterMs = 1500;
/** Besides group 1. If that is down, all other leaders ask. */
const groupsPerRound = 3;
const retryMs = 20;

/** Responds to a group that asks with this version of the map. @throws CallError */
export function standingOf(
  { sharding, options }: LocalGroup,
  { root, sender, receiver }: ExchangeRequest,
  senderVersion: number,
): ShardResult {
  if (root !== sharding?.rootClusterId || receiver !== options.registry.clusterId)
    throw notSent('the two groups are not part of the same cluster');
  const { version, groups } = mapOf(sharding);
  const isListed = groups.some(({ clusterId }) => clusterId === sender);
  return { ...noResult, isUnlisted: version > senderVersion && !isListed };
}

/** Finds out whether another cluster has replaced this group, or it was removed. */
export class Standing {
  #levelMs = -Infinity;
  #hasResponse = false;
  #nextIndex = 0;

  constructor(
    private readonly local: LocalGroup,
    private readonly links: GroupLinks,
  ) {
    local.eachSecond.add(() => this.#tick());
  }

  onLevel(): void {
    this.#levelMs = this.local.clock.now();
  }

  /** The spans that this group serves. */
  get #served(): Span[] {
    return this.local.sharding?.holdings.filter(isReadable) ?? [];
  }

  #tick(): void {
    const { local } = this;
    if (local.number <= rootGroup || local.isRemoved) return;
    // Only a drained group can be removed. Its log does not record that, so each of its replicas asks.
    const isEmpty = this.#served.length === 0;
    if (isEmpty && groupOf(mapOf(local.sharding), local.number)?.isDraining !== true) return;
    // A follower asks only after its start, so that a group that was down knows of its replacement before it has a leader.
    const isForgotten = local.clock.now() - this.#levelMs > forgottenAfterMs;
    if (local.isLeader ? !isForgotten : this.#hasResponse && !isEmpty) return;
    const [root, ...others] = mapOf(local.sharding).groups.filter(({ number }) => number !== local.number);
    if (this.#nextIndex >= others.length) this.#nextIndex = 0;
    const next = others.slice(this.#nextIndex, (this.#nextIndex += groupsPerRound));
    for (const group of root === undefined ? [] : [root, ...next])
      local.tasks.start(`ask group ${group.number} for its map`, () => this.#ask(group));
  }

  async #ask(group: Group): Promise<void> {
    const { local } = this;
    const { version } = mapOf(local.sharding);
    const { isUnlisted } = await this.links.request(group, { $case: 'standing', value: version });
    this.#hasResponse = true;
    if (isUnlisted !== true) return;
    if (this.#served.length > 0) local.tasks.start('release all keys', () => this.#releaseAll());
    else if (local.exclusion === undefined) {
      local.isRemoved = true;
      local.options.settings.logger.warn('group-removed', removedText);
    }
  }

  /** The release is in the log, so it holds for all replicas, and after a restart. The keys stay, so that they can be salvaged. */
  async #releaseAll(): Promise<void> {
    const { local } = this;
    const { closing, settings } = local.options;
    while (this.#served.length > 0 && !closing.aborted) {
      await Promise.allSettled(this.#served.flatMap((span) => this.#release(span)));
      await local.clock.sleep(retryMs, closing);
    }
    if (local.isReplaced) settings.logger.error('group-replaced', replacedText);
  }

  /** These are the steps of a move that no map orders. */
  #release({ start, end }: Span): Promise<unknown>[] {
    const { local } = this;
    const move = { number: lastMoveNumber, start, end, source: local.number, target: rootGroup };
    return [Step.BEGIN, Step.FREEZE, Step.RELEASE].map((step) =>
      local.apply({ kind: { $case: 'step', value: { step, move, piece: undefined } } }),
    );
  }
}
