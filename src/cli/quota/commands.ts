import { randomUUID } from 'node:crypto';
import { QuotaServiceService as service, type ListResponse } from '../../../gen/synod/quota/v1/quota.js';
import { realClock } from '../../nodejs/clock.js';
import type { ClientFlags } from '../client.js';
import { exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { joinLines } from '../layout.js';
import { downGroupsOf, probeGroups, reportSilence } from '../shards/all-groups.js';
import { keyText, pollMs } from '../shards/calls.js';
import { printResult, type Terminal } from '../terminal.js';
import { call } from '../usage/call.js';
import { quotaJson, quotaTable } from './output.js';

interface SetFlags extends ClientFlags {
  readonly bytes?: number;
  readonly headroom?: number;
  readonly keys?: number;
  readonly writeRate?: number;
}

const pollsBeforeNote = 10;
const copyPollLimit = 20;

const notEverywhere = 'the change is stored, but is not in effect in every group yet';

/** Gives the groups a moment to take the latest change, which can also be that of another operator. @throws CommandFailure */
async function listOnceCopied(flags: ClientFlags, terminal: Terminal): Promise<ListResponse> {
  for (let polls = 1; ; polls += 1) {
    const listed = await call(service.list, {}, flags, terminal);
    const mayComplete = listed.outdatedGroups.length > 0 && downGroupsOf(listed).length === 0;
    if (!mayComplete || polls === copyPollLimit) return listed;
    await realClock.sleep(pollMs);
  }
}

function print(listed: ListResponse, consequence: string, flags: ClientFlags, terminal: Terminal): ExitCode {
  const { quotas, silentGroups } = listed;
  const lines = quotas.length === 0 ? ['no quotas'] : quotaTable(quotas, silentGroups.length === 0);
  printResult(terminal, flags, { quotas: quotas.map(quotaJson), silentGroups }, joinLines(lines));
  return reportGroups(listed, consequence, flags, terminal);
}

/** @param consequence of a group that does not respond, or is behind */
function reportGroups(
  listed: ListResponse,
  consequence: string,
  flags: ClientFlags,
  terminal: Terminal,
): ExitCode {
  const { outdatedGroups } = listed;
  const exitCode = reportSilence(downGroupsOf(listed), consequence, flags, terminal);
  if (!flags.json)
    for (const group of outdatedGroups)
      terminal.note(`warning: ${consequence}, because group ${group} is behind, or is not upgraded`);
  return outdatedGroups.length > 0 ? exitCodes.unreachable : exitCode;
}

export async function listCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  return print(await listOnceCopied(flags, terminal), 'some use is missing', flags, terminal);
}

export async function setCommand(text: string, flags: SetFlags, terminal: Terminal): Promise<ExitCode> {
  const {
    bytes: limitBytes,
    keys: limitKeys,
    writeRate: rateBytesPerSecond,
    headroom: headroomBytes,
  } = flags;
  if ((limitBytes ?? limitKeys ?? rateBytesPerSecond ?? headroomBytes) === undefined)
    throw wrongUsage('a quota needs --bytes, --keys or --write-rate');
  const prefix = Buffer.from(text);
  await call(
    service.set,
    { prefix, limitBytes, limitKeys, rateBytesPerSecond, headroomBytes },
    flags,
    terminal,
  );
  for (let polls = 1; ; polls += 1) {
    const listed = await listOnceCopied(flags, terminal);
    const quotas = listed.quotas.filter((quota) => quota.prefix.equals(prefix));
    const isCounting = quotas.some(({ uses }) => uses.some((use) => use.isCounting));
    if (!isCounting) return print({ ...listed, quotas }, notEverywhere, flags, terminal);
    if (polls === pollsBeforeNote && !flags.json)
      terminal.note('the quota is set; the cluster counts its keys, and continues after Ctrl-C');
    await realClock.sleep(pollMs);
  }
}

export async function removeCommand(text: string, flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const prefix = Buffer.from(text);
  await call(service.remove, { prefix }, flags, terminal, randomUUID());
  printResult(terminal, flags, { removed: text }, `removed the quota of ${keyText(prefix)}\n`);
  const downGroups = await probeGroups(flags, terminal);
  if (downGroups?.length !== 0) return reportSilence(downGroups, notEverywhere, flags, terminal);
  return reportGroups(await listOnceCopied(flags, terminal), notEverywhere, flags, terminal);
}
