import type { Command } from 'commander';
import type { ExitCode } from '../errors.js';
import { joinLines } from '../layout.js';
import { printResult, type Terminal } from '../terminal.js';

export interface Column {
  /** The name and the value in the format `fields`. */
  readonly field: string;
  readonly value: string | number;
  /** What the formats `table` and `simple` show instead. */
  readonly title?: string;
  readonly cell?: string;
}

function linesOf(columns: readonly Column[], format: string): string[] {
  if (format === 'fields') return columns.map(({ field, value }) => `"${field}" : ${value}`);
  const cells = columns.map(({ value, cell = String(value) }) => cell);
  if (format !== 'table') return [cells.join(', ')];
  const titles = columns.map(({ field, title = field }) => title.toUpperCase());
  const widths = titles.map((title, column) => Math.max(title.length, cells[column]?.length ?? 0));
  const rule = `+${widths.map((width) => '-'.repeat(width + 2)).join('+')}+`;
  const row = (texts: readonly string[]): string =>
    `| ${texts.map((text, column) => text.padStart(widths[column] ?? 0)).join(' | ')} |`;
  const centred = titles.map((title, column) =>
    title.padEnd(Math.ceil((title.length + (widths[column] ?? 0)) / 2)),
  );
  return [rule, row(centred), rule, row(cells), rule];
}

/** Prints a result of etcdutl in the format that `--write-out` selects. */
export function writeOut(
  terminal: Terminal,
  command: Command,
  json: object,
  columns: readonly Column[],
): ExitCode {
  const { writeOut: format } = command.optsWithGlobals<{ readonly writeOut: string }>();
  return printResult(terminal, { json: format === 'json' }, json, joinLines(linesOf(columns, format)));
}
