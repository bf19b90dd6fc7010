import type { Entry } from '../../client/store/requests.js';
import { jsonLimits } from '../../runtime/json-parser.js';
import { call, type ClientFlags } from '../client.js';
import {
  CommandFailure,
  exitCodes,
  toCommandFailure,
  type ExitCode,
  type FailureDetails,
} from '../errors.js';
import { checkPrefix, type EmptyPrefixFlags } from '../flags.js';
import { counted } from '../format.js';
import { report } from '../parser.js';
import { Progress, waitForReader, type Terminal } from '../terminal.js';
import { ExportWriter } from './export-writer.js';
import { hexadecimal } from './lease.js';
import { base64Of, keyField, valueField } from './output.js';

/** Between lines of progress, if standard error is not a terminal. */
export const progressIntervalMs = 10_000;

const jsonLine = (fields: object): string => `${JSON.stringify(fields)}\n`;

function lineOf(entry: Entry): string {
  const lease = entry.leaseId === undefined ? undefined : { lease: hexadecimal(entry.leaseId) };
  const line = jsonLine(Object.assign(keyField(entry), valueField(entry), lease));
  if (Buffer.byteLength(line) <= jsonLimits.length) return line;
  // Escapes can make a text six times as long, and too long for `import`.
  const keyBase64 = base64Of(entry.binaryKey ?? Buffer.from(entry.key));
  return jsonLine({ keyBase64, base64: base64Of(entry.bytes), ...lease });
}

/** Prints entries as JSON lines. @throws CommandFailure */
export async function exportCommand(
  prefix: string | undefined,
  flags: ClientFlags & EmptyPrefixFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  if (prefix !== undefined) checkPrefix(prefix, flags);
  let exported = 0;
  // On a screen, a line of progress would erase the beginning of an entry.
  const progress = new Progress(terminal, flags.json === true || terminal.isOutputTerminal === true);
  progress.repeat(() => `exported ${counted(exported, 'key')}`, progressIntervalMs);
  const writer = new ExportWriter(terminal);
  try {
    await call('export', flags, terminal, async (clerk, limits) => {
      for await (const entry of clerk.list({ prefix: prefix ?? '' }, limits)) {
        exported += 1;
        if (writer.add(lineOf(entry)) && !(await waitForReader(terminal))) return;
      }
    });
  } catch (error) {
    const cause = toCommandFailure(error);
    const failure = exported > 0 ? exportFailure(cause.details, exported) : cause;
    // A pipeline hides the exit code, and a file outlives it, so the error is the last line.
    if (flags.json)
      return report(failure, true, { ...terminal, out: (line) => void writer.add(String(line)) });
    writer.add(jsonLine({ error: { message: 'this export is incomplete' } }));
    throw failure;
  } finally {
    writer.end();
    progress.end();
  }
  return (await waitForReader(terminal, 0)) ? exitCodes.done : exitCodes.outputClosed;
}

function exportFailure(cause: FailureDetails, exported: number): CommandFailure {
  const remedy =
    cause.reason === 'REVISION_COMPACTED'
      ? '; export to a file, which is faster than a slow reader, or use `synod snapshot save`'
      : '';
  const message = `${cause.message}; the export is incomplete after ${counted(exported, 'key')}${remedy}`;
  return new CommandFailure({ ...cause, message });
}
