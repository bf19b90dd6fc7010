import { ExternalSort } from '../../nodejs/external-sort.js';
import { usableHeapBytes } from '../../nodejs/memory.js';
import { call, type ClientFlags } from '../client.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { printResult, waitForReader, type Terminal } from '../terminal.js';
import { entryToJson } from './commands.js';
import { bytesText, keyText } from './output.js';

export interface ListFlags extends ClientFlags {
  readonly values?: boolean;
}

/** A longer list waits in a temporary file. */
const listMemoryBytes = (): number => usableHeapBytes() / 8;

/** @throws CommandFailure */
export async function listCommand(prefix: string, flags: ListFlags, terminal: Terminal): Promise<ExitCode> {
  const { json, values } = flags;
  const entries = new ExternalSort<{ readonly text: string }>({
    bytesOf: ({ text }) => text.length,
    memoryBytes: listMemoryBytes(),
  });
  await call('list', flags, terminal, async (clerk, limits) => {
    const listed = clerk.list({ prefix }, { ...limits, keysOnly: !values });
    for await (const entry of listed) {
      if (json) await entries.add({ text: JSON.stringify(entryToJson(entry, values === true)) });
      else terminal.out(`${keyText(entry)}${values ? `\t${bytesText(entry.bytes)}` : ''}\n`);
      if (!(await waitForReader(terminal))) return;
    }
    if (json) await printEntries(entries.sorted(), terminal);
  }).finally(() => entries.close());
  return exitCodes.done;
}

/** JSON is printed at the end, because an error takes its place. */
async function printEntries(
  entries: AsyncIterable<{ readonly text: string }>,
  terminal: Terminal,
): Promise<void> {
  terminal.out('{"entries":[');
  let separator = '';
  for await (const entry of entries) {
    printResult(terminal, {}, {}, separator + entry.text);
    separator = ',';
    if (!(await waitForReader(terminal))) return;
  }
  terminal.out(']}\n');
}
