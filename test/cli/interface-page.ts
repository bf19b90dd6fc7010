import { expect } from 'chai';
import { readFileSync } from 'node:fs';

/** The pages that describe the stable interface, as one text. */
const page = ['commands', 'output', 'api']
  .map((name) => readFileSync(new URL(`../../../docs/reference/${name}.md`, import.meta.url), 'utf8'))
  .map((text) => `\n${text}`)
  .join('');

const cellsOf = (line: string): string[] =>
  line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim());

/** Returns the texts in backticks. */
export const quoted = (cell: string): string[] => [...cell.matchAll(/`([^`]*)`/g)].map(([, text]) => text!);

/** Returns the headings of a level. */
export const headings = (level: number): string[] =>
  [...page.matchAll(new RegExp(`^${'#'.repeat(level)} (.*)$`, 'gm'))].map(([, text]) => text!);

/** Returns the text between a heading and the next one. */
export function section(heading: string): string {
  const start = page.indexOf(`\n${heading}\n`);
  if (start < 0) throw new Error(`docs/reference has no "${heading}"`);
  const body = page.slice(start + heading.length + 2);
  const end = body.search(/^#/m);
  return end < 0 ? body : body.slice(0, end);
}

/** Returns the rows of the table with the given column titles in a section. */
export function table(heading: string, ...titles: readonly string[]): string[][] {
  const lines = section(heading).split('\n');
  const start = lines.findIndex((line) => cellsOf(line).join() === titles.join());
  if (start < 0) throw new Error(`"${heading}" in docs/reference has no table ${titles.join()}`);
  const end = lines.findIndex((line, index) => index > start && !line.startsWith('|'));
  return lines.slice(start + 2, end < 0 ? undefined : end).map(cellsOf);
}

/** Returns the lines of the code block in a section. */
export const codeLines = (heading: string): string[] =>
  (/```\n([\s\S]*?)```/.exec(section(heading))?.[1] ?? '').trimEnd().split('\n');

function fieldsCell(object: string): string {
  const row = table('## JSON', 'Object', 'Fields').find(([name]) => name === object);
  if (row === undefined) throw new Error(`docs/reference has no fields of ${object}`);
  return row[1]!;
}

/** Returns the documented fields of an object. The cell has each in backticks, with its type and remarks in parentheses. */
export const documentedFields = (object: string): string[] =>
  quoted(fieldsCell(object).replaceAll(/\([^)]*\)/g, ''));

/** Returns the documented types by field, such as `number?` or `string[]`. */
export function documentedTypes(object: string): Map<string, string> {
  const typed = /`(\w+)` \(((?:string|number|boolean|object|array|true|false)(?:\[\])*\??)[;)]/g;
  return new Map([...fieldsCell(object).matchAll(typed)].map(([, field, type]) => [field!, type!]));
}

function hasType(value: unknown, type: string): boolean {
  if (type.endsWith('?')) return value === null || hasType(value, type.slice(0, -1));
  if (type.endsWith('[]'))
    return Array.isArray(value) && value.every((each) => hasType(each, type.slice(0, -2)));
  if (typeof value === 'boolean') return type === 'boolean' || type === String(value);
  return value !== null && type === (Array.isArray(value) ? 'array' : typeof value);
}

/** Asserts that a value has the documented fields of an object, in their order and with their types. */
export function expectDocumented(value: unknown, object: string): void {
  expect(Object.keys(value as object)).to.deep.equal(documentedFields(object));
  for (const [field, type] of documentedTypes(object)) {
    const actual = (value as Record<string, unknown>)[field];
    expect(hasType(actual, type), `${object}: ${field} is ${JSON.stringify(actual)}, not ${type}`).to.equal(
      true,
    );
  }
}
