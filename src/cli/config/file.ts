import { Command, CommanderError, type Option } from 'commander';
import { readFile } from 'node:fs/promises';
import { isAlias, isMap, isScalar, isSeq, LineCounter, parseDocument } from 'yaml';
import { errorMessage } from '../../runtime/errors.js';
import { decodeText, noBreakSpace, notUnicode } from '../../runtime/text.js';
import { CommandFailure, toCommandFailure } from '../errors.js';
import { serveOptions } from '../serve/flags.js';
import { settings, takesList, takesValue } from './settings.js';
import { oneLine } from '../../runtime/printable.js';

/** A parser of the flags of `serve` that throws its errors. */
export function serveParser(): Command {
  const parser = new Command('serve').exitOverride().helpOption(false);
  for (const option of serveOptions()) parser.addOption(option);
  return parser.configureOutput({ outputError: () => undefined });
}

/**
 * Returns the flags of a parsed command line, completed by a configuration file. Flags take precedence, and the environment comes last.
 * @throws CommandFailure
 */
export async function withConfigFile(commandLine: Command, path: string): Promise<Command> {
  const format: FileFormat = {
    settings: settings(),
    example: 'data-dir: data',
    adviceOn: () => 'see the flags in synod serve --help',
  };
  const merged = serveParser();
  // Commander would let the environment replace a value with the source `config`.
  for (const [name, value] of await readConfig(path, format))
    merged.setOptionValueWithSource(name, value, 'cli');
  for (const [name, value] of Object.entries<unknown>(commandLine.opts())) {
    if (commandLine.getOptionValueSource(name) === 'cli') merged.setOptionValueWithSource(name, value, 'cli');
  }
  try {
    // Applies the environment, and rejects flags that exclude each other.
    return merged.parse([], { from: 'user' });
  } catch (error) {
    throw error instanceof CommanderError ? wrongUsage(`${path}: ${toCommandFailure(error).message}`) : error;
  }
}

/** The settings that a kind of file can have. */
export interface FileFormat {
  readonly settings: ReadonlyMap<string, Option>;
  readonly example: string;
  /** What the error says about an unknown name that resembles no setting. */
  readonly adviceOn: (name: string) => string;
}

/** Returns the values by the attribute names of their flags. @throws CommandFailure with every problem and its line */
export async function readConfig(path: string, format: FileFormat): Promise<ReadonlyMap<string, unknown>> {
  const bytes = await readFile(path).catch((error: unknown) => {
    throw wrongUsage(`${path}: cannot be read: ${errorMessage(error)}`);
  });
  const text = decodeText(bytes);
  const lineCounter = new LineCounter();
  const place = (offset: number) => `${path}:${lineCounter.linePos(offset).line}`;
  const document = parseDocument(text, { lineCounter, prettyErrors: false });
  const [malformed] = [...document.errors, ...document.warnings];
  if (malformed !== undefined) {
    const [offset] = malformed.pos;
    const line = text.split('\n')[lineCounter.linePos(offset).line - 1];
    const hint = line?.includes('\u00a0') ? `; ${noBreakSpace}` : '';
    throw wrongUsage(`${place(offset)}: ${malformed.message}${hint}`);
  }
  if (!isMap(document.contents)) throw wrongUsage(`${path}: expected settings, such as "${format.example}"`);

  const values = new Map<string, unknown>();
  const problems: string[] = [];
  for (const { key, value: node } of document.contents.items) {
    const name = key.toString();
    const option = format.settings.get(name);
    try {
      if (option === undefined) throw new RangeError(unknownSetting(name, format));
      const value = valueOf(option, isAlias(node) ? node.resolve(document) : node);
      if (value !== undefined) values.set(option.attributeName(), value);
    } catch (error) {
      problems.push(`${place(key.range[0])}: ${name}: ${errorMessage(error)}`);
    }
  }
  if (problems.length > 0) throw wrongUsage(problems.join('; '));
  return values;
}

/** Undefined for a switch that is off, as for an absent flag. @throws Error */
function valueOf(option: Option, node: unknown): unknown {
  if (takesValue(option)) {
    const text = isSeq(node) && takesList(option) ? node.items.map(textOf).join(',') : textOf(node);
    if (!text.isWellFormed()) throw new RangeError(notUnicode);
    return option.parseArg === undefined ? text : option.parseArg<unknown>(text, undefined);
  }
  if (!isScalar(node) || typeof node.value !== 'boolean') throw new RangeError('Expected true or false');
  return node.value ? !option.negate : undefined;
}

/** The value as it is written, so that the cluster id 007 does not become 7. @throws RangeError */
function textOf(node: unknown): string {
  if (isScalar(node) && node.value !== null && node.source !== undefined) return node.source;
  throw new RangeError('Expected a value, in the same syntax as the flag');
}

function unknownSetting(name: string, format: FileFormat): string {
  const letters = (text: string) => text.toLowerCase().replaceAll(/[-_]/g, '');
  const similar = [...format.settings.keys()].find((known) => letters(known) === letters(name));
  return `Unknown setting (${similar === undefined ? format.adviceOn(name) : `did you mean ${similar}?`})`;
}

const wrongUsage = (message: string): CommandFailure =>
  new CommandFailure({ kind: 'usage', message: oneLine(message) });
