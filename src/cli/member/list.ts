import { printable } from '../../runtime/printable.js';
import { formatDuration } from '../format.js';
import {
  hasCaughtUp,
  namesOf,
  policyText,
  toleranceText,
  type MemberReport,
  type MembersReport,
} from './members.js';

/** Formats the members as a table, and what an operator can do about them. */
export function membersText(report: MembersReport): string {
  const rows = [
    ['ID', 'PART', 'ADDRESS', 'STATE', 'BEHIND'],
    ...report.members.map((member) => [
      String(member.id),
      member.part,
      member.address ?? member.peerAddress,
      stateOf(member),
      member.behindSlots === null ? '-' : String(member.behindSlots),
    ]),
  ].map((row) => row.map(printable));
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const lines = rows.map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join('  '));
  const policy = report.replaceAfterMs === 0 ? [] : [policyText(report.replaceAfterMs)];
  return [...lines, `epoch ${report.epoch}; ${toleranceText(report)}`, ...policy, ...adviceFor(report)]
    .map((line) => `${line.trimEnd()}\n`)
    .join('');
}

function stateOf(member: MemberReport): string {
  if (member.lastHeardMsAgo === null) return 'no contact yet';
  if (!member.inContact) return `silent for ${formatDuration(member.lastHeardMsAgo)}`;
  if (member.part !== 'learner') return 'serves';
  return hasCaughtUp(member) ? 'has caught up' : 'catches up';
}

function adviceFor({ members, settled, ids, firstSlot }: MembersReport): string[] {
  if (!settled)
    return [
      `the voters change to ${namesOf(ids)}, from slot ${firstSlot} on; the former ones are still needed`,
    ];
  const silent = members.find(({ part, inContact }) => part === 'voter' && !inContact);
  if (silent === undefined) return [];
  const learner = members.find((member) => member.part === 'learner' && hasCaughtUp(member));
  const alive = members.find(({ part, inContact }) => part === 'voter' && inContact);
  if (learner !== undefined)
    return [
      `replica ${learner.id} can take the place of replica ${silent.id}: synod member replace ${silent.id}`,
    ];
  return [
    `if replica ${silent.id} is lost for good, start a new one with an empty directory, and let it take the place:`,
    `  synod serve --join ${alive?.peerAddress ?? 'ADDRESS'} --listen HOST:PORT --data-dir DIRECTORY`,
    `  synod member replace ${silent.id}`,
  ];
}
