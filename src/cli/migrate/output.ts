import { MigrationError, OtherMove } from '../../migration/endpoints.js';
import type { Rehearsal } from '../../migration/rehearsal.js';
import { describeSystemError } from '../../runtime/errors.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { printFields } from '../snapshot/commands.js';
import { printJson, type Terminal } from '../terminal.js';

/** An interruption is a failure too, so that a script does not go on to redirect the clients. */
export function failureOf(error: unknown, standing: string, { interrupted }: Terminal): CommandFailure {
  if (error instanceof CommandFailure) return error;
  const cause = interrupted.aborted ? 'interrupted' : describeSystemError(error);
  const isUnreachable =
    error instanceof MigrationError && (error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED');
  return new CommandFailure({
    kind: isUnreachable ? 'unreachable' : 'refused',
    message: error instanceof OtherMove ? cause : `${cause}; ${standing}`,
  });
}

export function printRehearsal(
  { figures, obstacles, notes }: Rehearsal,
  flags: { readonly json?: boolean },
  terminal: Terminal,
): ExitCode {
  if (flags.json) printJson(terminal, { ...figures, obstacles, notes });
  else {
    printFields(figures, flags, terminal);
    for (const note of notes) terminal.note(`note: ${note}`);
    for (const obstacle of obstacles) terminal.note(`obstacle: ${obstacle}`);
  }
  return obstacles.length === 0 ? exitCodes.done : exitCodes.refused;
}
