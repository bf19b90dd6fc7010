import { randomUUID } from 'node:crypto';
import { AccessServiceService } from '../../../gen/synod/admin/v1/admin.js';
import type { ClientFlags } from '../client.js';
import type { ExitCode } from '../errors.js';
import { printResult, type Terminal } from '../terminal.js';
import { call } from '../usage/call.js';

/** @throws CommandFailure */
export async function unprotectCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  await call(AccessServiceService.unprotect, {}, flags, terminal, randomUUID());
  const text = 'the cluster no longer requires an access file; restart its replicas without --access\n';
  return printResult(terminal, flags, { protected: false }, text);
}
