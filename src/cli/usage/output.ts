import { isUtf8 } from 'node:buffer';
import { alignColumns } from '../layout.js';

export const prefixField = (prefix: Buffer): object => ({
  prefix: prefix.toString(),
  ...(!isUtf8(prefix) && { prefixBase64: prefix.toString('base64') }),
});

/** The name comes last, so that a long one does not move the figures. */
export function table(heading: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const all = [heading, ...rows];
  const widthOf = (column: number): number => Math.max(...all.map((row) => row[column]?.length ?? 0));
  return alignColumns(
    all.map((row) =>
      row.map((cell, column) => (column === row.length - 1 ? cell : cell.padStart(widthOf(column)))),
    ),
  );
}
