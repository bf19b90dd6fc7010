import { z } from 'zod';
import { entryProblem, HistoryError, type History, type HistoryEntry } from './history.js';

/** Version of the format. Other versions are rejected. */
const formatVersion = 1;
const header = { format: 'synod-history', version: formatVersion } as const;

const headerLine = z.object({ format: z.literal(header.format), version: z.number() });

const write = <const Kind extends string>(kind: Kind) =>
  z.strictObject({ kind: z.literal(kind), key: z.string(), value: z.string() });

const entryLine = z.strictObject({
  client: z.string(),
  operation: z.discriminatedUnion('kind', [
    z.strictObject({ kind: z.literal('get'), key: z.string() }),
    write('put'),
    write('append'),
    write('put-hash'),
  ]),
  calledAt: z.number(),
  end: z.discriminatedUnion('kind', [
    z.strictObject({
      kind: z.literal('answered'),
      at: z.number(),
      answer: z.discriminatedUnion('kind', [
        z.strictObject({ kind: z.literal('get'), value: z.string(), found: z.boolean() }),
        z.strictObject({ kind: z.literal('put') }),
        z.strictObject({ kind: z.literal('append') }),
        z.strictObject({ kind: z.literal('put-hash'), previousValue: z.string() }),
      ]),
    }),
    z.strictObject({ kind: z.literal('unknown'), gaveUpAt: z.number().optional() }),
  ]),
});

/** Serializes a history as JSON lines: a header that names the format, then one line for each entry. */
export const serializeHistory = (history: History): string =>
  [header, ...history].map((line) => `${JSON.stringify(line)}\n`).join('');

/** @throws HistoryError with the line number if the text is not a valid history */
export function parseHistory(text: string): HistoryEntry[] {
  const [first = '', ...lines] = text.split('\n');
  checkHeader(first);
  return lines.flatMap((line, index) => (line.trim() === '' ? [] : [parseEntry(line, index + 2)]));
}

function checkHeader(line: string): void {
  const parsed = headerLine.safeParse(parseJson(line, 1));
  if (!parsed.success) {
    throw new HistoryError(`line 1 is not ${JSON.stringify(header)}: is this a history file?`);
  }
  if (parsed.data.version !== formatVersion) {
    throw new HistoryError(
      `line 1: the history has version ${parsed.data.version}; this release supports version ${formatVersion}`,
    );
  }
}

function parseEntry(line: string, number: number): HistoryEntry {
  const parsed = entryLine.safeParse(parseJson(line, number));
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    const path = issue === undefined || issue.path.length === 0 ? 'the entry' : issue.path.join('.');
    throw new HistoryError(`line ${number}: ${path}: ${issue?.message ?? 'not a history entry'}`);
  }
  const problem = entryProblem(parsed.data);
  if (problem !== undefined) throw new HistoryError(`line ${number}: ${problem}`);
  return parsed.data;
}

function parseJson(line: string, number: number): unknown {
  try {
    return JSON.parse(line);
  } catch (error) {
    throw new HistoryError(
      `line ${number} is not JSON: ${error instanceof Error ? error.message : 'truncated?'}`,
    );
  }
}
