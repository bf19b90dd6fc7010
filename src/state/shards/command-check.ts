import {
  Step,
  type Copy,
  type Group,
  type MapChange,
  type Move,
  type MovedVersion,
  type MoveStep,
  type ShardCommand,
} from '../../../gen/synod/shard/v1/state.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { decodeAdministration } from '../codec/administration-wire.js';
import { highestRequestLimits } from '../limits.js';
import { unlimited } from '../mvcc/key-range.js';
import { lastRevision } from '../mvcc/lanes.js';
import { requestIdProblem } from '../validate.js';
import { groupOf, isVacant, rootGroup } from './map.js';
import { mapLimits } from './map-changes.js';
import { isPartition } from './map-differences.js';
import { requestsIn } from './pieces.js';
import { allKeys, borderLimitBytes, endless, includes, type Span } from '../mvcc/spans.js';

export const isBorder = (key: string): boolean =>
  key.length <= borderLimitBytes && key !== unlimited && /^[\0-\xff]*$/.test(key);

const isSpan = ({ start, end }: Span): boolean =>
  start < end && isBorder(start) && (end === endless || isBorder(end));

const isGroup = ({ clusterId, peerAddresses }: Group): boolean =>
  clusterId !== '' && peerAddresses.length > 0;

const unless = (holds: boolean, problem: string): string | undefined => (holds ? undefined : problem);

const revisionProblem = (revision = 0): string | undefined =>
  unless(revision <= lastRevision, 'the revision is too high');

const badBorder = `a prefix or border has at most ${borderLimitBytes} bytes, and is not a single zero byte`;

function changeProblem({ kind }: MapChange): string | undefined {
  switch (kind?.$case) {
    case 'join':
      return unless(kind.value.groups.every(isGroup), 'a group has no address');
    case 'announce':
    case 'replace':
      return unless(isGroup(kind.value), 'a group has no address');
    case 'vacate':
      return unless(kind.value.clusterId !== '' && isVacant(kind.value), 'the vacancy is invalid');
    case 'leave':
      return unless(
        kind.value.numbers.length <= mapLimits.groups,
        `a cluster has at most ${mapLimits.groups} groups`,
      );
    case 'balance':
      return unless(kind.value.splits.every(isBorder), badBorder);
    case 'manual':
    case 'remove':
    case 'disallow':
      return undefined;
    case 'allow':
      return unless(isBorder(kind.value.prefix), badBorder);
    case 'split':
      if (kind.value.keys.length > mapLimits.shards)
        return `a cluster has at most ${mapLimits.shards} shards`;
      return unless(kind.value.keys.every(isBorder), badBorder);
    case 'pin':
    case 'unpin':
    case 'cancel':
      return unless(isSpan(kind.value), badBorder);
    case 'switch':
    case 'finish':
      return revisionProblem(kind.value.floor);
    case undefined:
      return 'the change is of an unknown kind';
  }
}

function copyProblem({ group, map, administration, revision, basis }: Copy): string | undefined {
  decodeAdministration(administration);
  const isValid =
    map?.shards.every(isSpan) === true &&
    map.moves.every(isSpan) &&
    map.groups.every(({ clusterId }) => clusterId !== '') &&
    group > rootGroup &&
    group <= mapLimits.groups &&
    (basis !== undefined || (isPartition(map.shards) && groupOf(map, group) !== undefined));
  return unless(isValid, 'the map is invalid') ?? revisionProblem(revision);
}

const isVersionOf = (
  move: Move,
  { key, value, createRevision, modRevision, version, lease }: MovedVersion,
): boolean =>
  includes(move, toBinaryString(key)) &&
  key.length > 0 &&
  lease !== '0' &&
  Math.max(key.length, value.length) <= highestRequestLimits.bytes &&
  Math.max(modRevision, version) <= lastRevision &&
  (version === 0
    ? createRevision + value.length === 0 && lease === undefined
    : createRevision <= modRevision);

function stepProblem({ step, move, piece, floor }: MoveStep): string | undefined {
  if (move === undefined || move.number === 0 || !isSpan(move) || step < Step.BEGIN || step > Step.TAKE_OVER)
    return 'the move is invalid';
  if (piece === undefined) return revisionProblem(floor);
  const isValid =
    piece.versions.every((version) => isVersionOf(move, version)) &&
    requestsIn(piece).every(
      ({ id, key = '' }) => requestIdProblem(id) === undefined && key.length <= borderLimitBytes,
    );
  return unless(isValid, 'the piece is invalid') ?? revisionProblem(floor);
}

/** Describes why a command must not enter the log. @throws Error if a part of it cannot be decoded */
export function shardCommandProblem({ kind }: ShardCommand): string | undefined {
  switch (kind?.$case) {
    case 'advance':
    case 'compact':
      return revisionProblem(kind.value);
    case 'change':
      return (
        unless((kind.value.byLoad?.splits ?? []).every(isBorder), badBorder) ?? changeProblem(kind.value)
      );
    case 'enrol':
      return unless(kind.value !== '', 'the cluster id is empty');
    case 'copy':
      return copyProblem(kind.value);
    case 'lease': {
      const { lease, span = allKeys, kind: step } = kind.value;
      return (
        unless((lease?.id ?? '0') !== '0' && isSpan(span), 'the lease is invalid') ??
        revisionProblem(Number(step?.value))
      );
    }
    case 'reclaim':
      return unless(kind.value.spans.every(isSpan), badBorder) ?? revisionProblem(kind.value.revision);
    case 'step':
      return stepProblem(kind.value);
    case undefined:
      return 'the command is of an unknown kind';
  }
}
