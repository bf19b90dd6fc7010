import { MembersServiceService as definition } from '../../../gen/synod/members/v1/members.js';
import { CallError } from '../../rpc/call-error.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { printJson, type Terminal } from '../terminal.js';
import { callAnyReplica, fetchMembers, noMajority, refusedByCluster } from './calls.js';
import type { PolicyFlags } from './definition.js';
import { policyText } from './members.js';

/** Prints when the cluster replaces a voter by itself, after changing it if asked to. @throws CommandFailure */
export async function policyCommand(flags: PolicyFlags, terminal: Terminal): Promise<ExitCode> {
  const members = await fetchMembers(flags, terminal);
  const replaceAfterMs = flags.replaceAfter ?? members.replaceAfterMs;
  if (flags.replaceAfter !== undefined) {
    const answer = await callAnyReplica(definition.setPolicy, { replaceAfterMs }, flags, terminal);
    if (answer === undefined) throw noMajority(members);
    if (answer instanceof CallError) throw refusedByCluster(answer);
  }
  if (flags.json) printJson(terminal, { replaceAfterMs });
  else terminal.out(`${policyText(replaceAfterMs)}\n`);
  return exitCodes.done;
}
