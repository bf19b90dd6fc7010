import type { JoinRequest } from '../../../gen/synod/shard/v1/shard.js';
import type { Group, Reclaim, Sharding, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { invalidArgument } from '../../replica/requests/call-errors.js';
import { shardsRefused } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { errorMessage } from '../../runtime/errors.js';
import { lostAfterMs } from '../../state/limits.js';
import { onlyGroup } from '../../state/shards/commands.js';
import { mapLimits, replacementProblem } from '../../state/shards/map-changes.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { groupOf, isVacant, movesOf, vacancy } from '../../state/shards/map.js';
import { haveSameKeys, type Span } from '../../state/mvcc/spans.js';
import { GroupUnavailable } from '../call/errors.js';
import type { CalledGroup } from './group-calls.js';
import { isOutage } from './group-stream.js';
import type { Router } from './router.js';
import { Silence } from './silence.js';

/** A cluster that has just started can be electing its leader. */
const enrolmentMs = { limit: 4000, pause: 100 } as const;
/** One stall of this process can outlast the limit. */
const leastEnrolmentAttempts = 3;

interface Enrolled {
  readonly group: Group;
  /** The place in the map for which the cluster was restored. */
  readonly restoredAs: Group | undefined;
}

/** Runs in group 1, and makes a cluster a new group, a restored one, or the replacement of a lost one. All methods throw `CallError`. */
export class Joining {
  /** @param join adds groups to the map */
  constructor(
    private readonly group: CalledGroup,
    private readonly router: Router,
    private readonly join: (groups: Group[]) => Promise<unknown>,
  ) {}

  /** Returns the numbers of the groups. */
  async add(peerAddresses: readonly string[]): Promise<number[]> {
    // No cluster is changed unless all of them can join.
    if (peerAddresses.length >= mapLimits.groups) throw tooManyGroups();
    const atStart = this.#map;
    const tried = await Promise.all(peerAddresses.map((address) => this.#enrol(address, true)));
    if (new Set(tried.map(({ group }) => group.clusterId)).size < tried.length)
      throw shardsRefused('two of the addresses have the same cluster id; name one replica of each cluster');
    if (this.#map.groups.length + tried.filter(({ restoredAs }) => !restoredAs).length > mapLimits.groups)
      throw tooManyGroups();
    const atEnrolment = this.#map;
    const enrolled = await Promise.all(peerAddresses.map((address) => this.#enrol(address, false)));
    for (const { group, restoredAs } of enrolled)
      if (restoredAs) await this.#install('replace', restoredAs, group);
    const others = enrolled.flatMap(({ group, restoredAs }) => (restoredAs ? [] : group));
    for (const group of others) for (const before of [atStart, atEnrolment]) this.#checkStays(group, before);
    if (others.length > 0) await this.join(others);
    return enrolled.map(({ group }) => this.#numberOf(group) ?? 0);
  }

  /** Does not end with its call, because a call that another group passes on is given up sooner. A retry finds the result. */
  async replace(number: number, { peerAddresses, acceptsUnknownOrigin }: JoinRequest): Promise<void> {
    const [address = '', ...others] = peerAddresses;
    if (others.length > 0) throw invalidArgument('BAD_REQUEST', 'only one cluster can replace a group');
    const { local } = this.group;
    // The moves of the lost group are ended below.
    const problem = replacementProblem({ ...this.#map, moves: [] }, number);
    const lost = groupOf(this.#map, number);
    if (problem !== undefined || lost === undefined) throw shardsRefused(problem ?? '');
    const reclaim = (): Reclaim => ({
      ...{ rootClusterId: this.#sharding.rootClusterId, group: number, acceptsUnknownOrigin },
      ...{ spans: this.#keysOf(number), revision: local.revision, lastMove: this.#map.lastMove },
    });
    const { group, restoredAs } = await this.#enrol(address, true, reclaim());
    const known = restoredAs?.number ?? this.#numberOf(group);
    if (known !== undefined && known !== number)
      throw shardsRefused(`${address} is in group ${known}; restore the keys to a new cluster`);
    if (restoredAs !== undefined) await this.add([address]);
    if (known !== undefined) return;
    const silence = new Silence(this.router, lost);
    try {
      if (!isVacant(lost)) await silence.untilLost();
      const replaced = await this.#withoutMoves(lost);
      const step = reclaim();
      const { group: successor } = await this.#enrol(address, false, step);
      // Deleting the keys of a large store takes minutes, in which the group can return.
      if (!isVacant(replaced)) silence.check();
      if (!haveSameKeys(this.#keysOf(number), step.spans))
        throw shardsRefused(`the shards of group ${number} have changed meanwhile; restore the keys again`);
      await this.#install('replace', replaced, successor);
    } finally {
      silence.end();
    }
  }

  /** Gives up a group for good if it has moves, so that their other groups can end them alone (S27). Returns its entry in the map. */
  async #withoutMoves(lost: Group): Promise<Group> {
    const { number, clusterId } = lost;
    if (movesOf(this.#map, number).length === 0) return lost;
    const vacant = isVacant(lost) ? lost : vacancy(number, `lost-${clusterId}`);
    if (vacant !== lost) await this.#install('vacate', lost, vacant);
    const { clock, options } = this.group.local;
    for (let waitedMs = 0; ; waitedMs += enrolmentMs.pause) {
      const [move] = movesOf(this.#map, number);
      if (move === undefined) return vacant;
      const other = move.source === number ? move.target : move.source;
      if (waitedMs >= lostAfterMs)
        throw shardsRefused(
          `group ${number} is given up, but group ${other} has not ended their move yet. ` +
            `If group ${other} is down, start it, or replace it too. Then repeat this command`,
        );
      await clock.sleep(enrolmentMs.pause, options.closing);
    }
  }

  async #install($case: 'replace' | 'vacate', before: Group, successor: Group): Promise<void> {
    const { local } = this.group;
    const lostClusterId = before.clusterId;
    const kind = { $case, value: { ...successor, number: before.number } };
    await local.apply({ kind: { $case: 'change', value: { root: undefined, kind, lostClusterId } } });
    await this.router.publish();
  }

  /** A call can outlast its client, which may since have drained the group and turned it off. A join would give it keys again. */
  #checkStays({ clusterId }: Group, before: ShardMap): void {
    const [earlier, present] = [before, this.#map].map(({ groups }) =>
      groups.find((group) => group.clusterId === clusterId),
    );
    const isDrained = present?.isDraining === true && earlier?.isDraining !== true;
    const number = (present ?? earlier)?.number;
    if (number !== undefined && (present === undefined || isDrained))
      throw shardsRefused(`group ${number} has been drained or removed meanwhile; see \`synod group list\``);
  }

  #keysOf(number: number): Span[] {
    return this.#map.shards.filter(({ group }) => group === number);
  }

  #numberOf({ clusterId }: Group): number | undefined {
    return this.#map.groups.find((group) => group.clusterId === clusterId)?.number;
  }

  async #enrol(address: string, isTrial: boolean, reclaim?: Reclaim): Promise<Enrolled> {
    const value = {
      reclaim,
      groups: this.#map.groups.map(({ clusterId }) => clusterId),
      hasAccessFile: this.group.hasAccessFile,
      isTrial,
    };
    const {
      settings: { clock },
      closing,
    } = this.group.local.options;
    // Once the cluster has responded, the address is right, so the client can retry after any outage.
    let hasResponded = !isTrial;
    for (let endMs = clock.now() + enrolmentMs.limit, attempt = 1; ; attempt += 1) {
      try {
        const {
          group,
          hasMore,
          hasCheckedOrigin,
          vacancy: place,
        } = await this.router.links.request(
          { clusterId: '', peerAddresses: [address] },
          { $case: 'enrolment', value },
        );
        if (group === undefined) throw new Error('its response is empty');
        const restoredAs = this.#map.groups.find(({ clusterId }) => clusterId === place);
        if (reclaim !== undefined && !hasCheckedOrigin && !value.groups.includes(group.clusterId))
          throw new Error(
            'its release cannot check the origin of its data; restore and start it with this release',
          );
        if (!hasMore) return { group, restoredAs };
        endMs = clock.now() + enrolmentMs.limit;
      } catch (error) {
        if (closing.aborted) throw error;
        const problem = `cannot add the cluster at the peer address ${address}: ${describeCallError(errorMessage(error))}`;
        if (error instanceof CallError && error.reason === 'UNKNOWN_ORIGIN') throw error;
        hasResponded ||= error instanceof CallError && error.reason === 'OUTCOME_UNKNOWN';
        if (hasResponded && isOutage(error) && clock.now() >= endMs) throw new GroupUnavailable(problem);
        if (!isOutage(error) || (clock.now() >= endMs && attempt >= leastEnrolmentAttempts))
          throw shardsRefused(problem);
        await clock.sleep(enrolmentMs.pause, closing);
      }
    }
  }

  get #sharding(): Sharding {
    const { local } = this.group;
    return local.sharding ?? onlyGroup(local.describe());
  }

  get #map(): ShardMap {
    return mapOf(this.#sharding);
  }
}

const tooManyGroups = (): CallError => shardsRefused(`a cluster has at most ${mapLimits.groups} groups`);
