/**
 * What the commands and the page say about the groups of a cluster. Only the leader of group 1 hears from all groups, and it reports only to
 * the role root. Without its report, a group is therefore `unknown`, and never `active`.
 */
import type { BalanceResponse, QueryResponse } from '../../gen/synod/shard/v1/shard.js';
import { CallError } from '../rpc/call-error.js';
import { rootGroup } from '../state/shards/map.js';

export type GroupState = 'active' | 'draining' | 'drained' | 'down' | 'vacant' | 'unknown';

/** The replica that was asked. */
export interface Vantage {
  readonly group: number;
  readonly isServing: boolean;
}

export interface GroupHealth {
  /** In the order of the map. */
  readonly states: readonly GroupState[];
  readonly silentGroups: readonly number[];
  /** Whole sentences. Commands are in backticks. */
  readonly notes: readonly string[];
}

/** What to do about a group that does not respond. Group 1 cannot be replaced. */
export const silenceAdvice = (group: number): string =>
  group === rootGroup
    ? 'start its replicas, or if they are lost, see "Group 1 is lost" in docs/shards/shard-recovery.md'
    : `start its replicas, or if they are lost, restore a backup as a new cluster and run \`synod group add ENDPOINT --as ${group}\``;

export const silenceText = (group: number): string =>
  `group ${group} does not respond; ${silenceAdvice(group)}`;

/** A response to `Balance`, its refusal, or undefined after a timeout. */
type Report = BalanceResponse | CallError | undefined;

/** The sentences about the groups that do not respond; undefined if they are unknown. */
export function silenceNotes(silentGroups: readonly number[] | undefined): string[] {
  if (silentGroups === undefined) return ['It is unknown whether the other groups respond.'];
  if (silentGroups.length === 0) return ['All groups respond.'];
  return silentGroups.map((group) => `Warning: ${silenceText(group)}.`);
}

function silentGroupsOf(report: Report, { group, isServing }: Vantage): readonly number[] {
  if (report !== undefined && !(report instanceof CallError)) return report.silentGroups;
  const isLost = report === undefined || ['NOT_PROPOSED', 'OUTCOME_UNKNOWN'].includes(report.reason);
  // A replica that does not serve cannot pass the call on, so its failure says nothing about group 1.
  return isLost && isServing && group !== rootGroup ? [rootGroup] : [];
}

function notesOf(report: Report, silentGroups: readonly number[]): string[] {
  if (silentGroups.length > 0) return silenceNotes(silentGroups);
  if (report instanceof CallError && report.code === 'PERMISSION_DENIED')
    return ['Only the role root sees whether the other groups respond.'];
  return silenceNotes(report instanceof CallError ? undefined : report?.silentGroups);
}

export function groupHealth(
  { groups, shards }: Pick<QueryResponse, 'groups' | 'shards'>,
  report: Report,
  vantage: Vantage,
): GroupHealth {
  const silentGroups = silentGroupsOf(report, vantage);
  const isReported = report !== undefined && !(report instanceof CallError);
  const owners = new Set(shards.map(({ group }) => group));
  const states = groups.map(({ number, peerAddresses, isDraining }): GroupState => {
    if (peerAddresses.length === 0) return 'vacant';
    if (silentGroups.includes(number)) return 'down';
    if (isDraining) return owners.has(number) ? 'draining' : 'drained';
    return isReported || (number === vantage.group && vantage.isServing) ? 'active' : 'unknown';
  });
  return { states, silentGroups, notes: notesOf(report, silentGroups) };
}
