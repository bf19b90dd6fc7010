import { printable } from '../../runtime/printable.js';
import { formatDuration, formatSize } from '../format.js';
import { isUntroubled, misdirection, successorOf } from '../../status/findings.js';
import { leaderOf, membersOf } from '../../status/members.js';
import type { EndpointStatus, ReachableStatus } from '../../status/report.js';
import { alignColumns } from '../layout.js';

const headings = [
  'ID',
  'ADDRESS',
  'PEER ADDRESS',
  'REACHABLE',
  'SERVING',
  'ENGINE',
  'LEADER',
  'VIEW',
  'MIN',
  'MAX',
  'APPLIED',
  'SESSIONS',
  'DONE',
  'CHECKPOINT',
  'STORAGE',
  'LAST CONTACT',
  'VERSION',
  'COMMIT',
  'STATE VERSION',
];
const none = '-';

const yesOrNo = (value: boolean): string => (value ? 'yes' : 'no');
const slotText = (slot: number | null): string => (slot === null ? none : String(slot));

/** Formats the status of all endpoints as a table, followed by a line for each problem. */
export function statusTable(statuses: readonly EndpointStatus[]): string {
  const rows = [headings, ...statuses.map((status) => rowOf(status, statuses).map(printable))];
  return [...alignColumns(rows), ...statuses.flatMap(problemsOf).map(printable)]
    .map((line) => `${line}\n`)
    .join('');
}

function rowOf(status: EndpointStatus, statuses: readonly EndpointStatus[]): string[] {
  const { endpoint } = status;
  if (!status.reachable) {
    const known = statuses
      .flatMap((other) => (other.reachable ? other.peers : []))
      .find(({ address }) => address === endpoint);
    const id = known === undefined ? none : String(known.id);
    const peerAddress = known?.peerAddress ?? none;
    return [id, endpoint, peerAddress, yesOrNo(false), ...headings.slice(4).map(() => none)];
  }
  return [
    status.id === 0 ? none : String(status.id),
    endpoint,
    status.peerAddress,
    yesOrNo(true),
    yesOrNo(status.serving),
    status.engine,
    leaderText(status),
    viewText(status),
    String(status.min),
    slotText(status.max),
    slotText(status.applied),
    String(status.sessions),
    doneText(status),
    checkpointText(status),
    storageText(status),
    lastContactText(status),
    status.version,
    status.commit ?? none,
    String(status.stateVersion),
  ];
}

/** Leader id and ballot. */
function leaderText({ leader }: ReachableStatus): string {
  if (leader === null) return none;
  return leader.id === null ? 'unknown' : `${leader.id}:${leader.ballot}`;
}

/** View number and role. */
const viewText = ({ view }: ReachableStatus): string =>
  view === null ? none : `${view.viewNumber}:${view.role}`;

const doneText = ({ peers }: ReachableStatus): string =>
  peers.map(({ id, doneThrough }) => `${id}:${slotText(doneThrough)}`).join(' ') || none;

const digestPrefixLength = 8;

const checkpointText = ({ agreedCheckpoint: checkpoint }: ReachableStatus): string =>
  checkpoint === null ? none : `${checkpoint.slot}:${checkpoint.digest.slice(0, digestPrefixLength)}`;

/** Last slot of the durable snapshot, and size of the log. */
function storageText({ storage }: ReachableStatus): string {
  if (storage === null) return 'memory';
  const { snapshotThrough, logBytes, hasSpace } = storage;
  return `${slotText(snapshotThrough)}+${formatSize(logBytes)}${hasSpace ? '' : ' FULL'}`;
}

const lastContactText = ({ id: self, peers }: ReachableStatus): string =>
  peers
    .filter(({ id }) => id !== self)
    .map(({ id, lastHeardMsAgo }) => {
      return `${id}:${lastHeardMsAgo === null ? 'never' : formatDuration(lastHeardMsAgo)}`;
    })
    .join(' ') || none;

/**
 * Leaves out the rejections that follow when a learner takes the address of a lost member. Their count would stay until its restart, and
 * any other message for a member that reaches the wrong replica has a line of its own.
 */
export function mainProblems(statuses: readonly EndpointStatus[]): string[] {
  const members = membersOf(statuses);
  const isExpected = (refusal: string): boolean => {
    const misdirected = misdirection(refusal);
    if (misdirected === undefined) return false;
    const { to, at } = misdirected;
    // The last rejection remains after the replacement, until the next message of its sender arrives.
    const isRemoved = leaderOf(members)?.report !== undefined && !members.some(({ id }) => id === to);
    return isRemoved || successorOf(to, members)?.id === at;
  };
  return statuses.flatMap((status) => {
    if (!status.reachable) return problemsOf(status);
    const refusals = { ...status.refusals, wrongReceiver: 0 };
    return problemsOf({
      ...status,
      refusals,
      peers: status.peers.filter(({ refusal }) => !isExpected(refusal)),
    });
  });
}

function problemsOf(status: EndpointStatus): string[] {
  if (!status.reachable) return [`${status.endpoint}: ${status.problem}`];
  const counts = Object.entries(status.refusals)
    .filter(([, count]) => count > 0)
    .map(([cause, count]) => `${cause} ${count}`);
  const name = status.id === 0 ? `server ${status.address}` : `replica ${status.id}`;
  return [
    ...(isUntroubled(status) ? [] : [`${name}: ${status.trouble}`]),
    ...(status.peerServicesOpen
      ? [`${name}: clients can bypass authentication through the peer services`]
      : []),
    ...(counts.length === 0 ? [] : [`${name} rejected messages: ${counts.join(', ')}`]),
    ...status.peers
      .filter(({ refusal }) => refusal !== '')
      .map((peer) => `${name} and replica ${peer.id}: ${peer.refusal}`),
  ];
}
