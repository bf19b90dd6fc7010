import { wrongUsage } from '../errors.js';

/** White space, and the parts of words: in single quotes, in double quotes, behind a backslash, and plain. */
const parts = /\s+|'([^']*)'|"([^"\\]*(?:\\.[^"\\]*)*)"|\\(.)|([^\s'"\\]+)|./gs;

/** The parser of a command line gets slow with many words. */
const wordsLimit = 10_000;

/** Splits a line into words by the rules of a POSIX shell, without its expansions. @throws CommandFailure */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  for (const [part, single, double, escaped, plain] of line.matchAll(parts)) {
    if (part.trim() === '') {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else if (word === undefined && part.startsWith('#')) break;
    else {
      const text = single ?? double?.replaceAll(/\\([$`"\\])/g, '$1') ?? escaped ?? plain;
      if (text === undefined) throw wrongUsage(unfinished(part));
      if (words.length === wordsLimit) throw wrongUsage(`the line has more than ${wordsLimit} words`);
      word = `${word ?? ''}${text}`;
    }
  }
  if (word !== undefined) words.push(word);
  return words;
}

const unfinished = (part: string): string =>
  part === '\\' ? 'trailing \\ at the end of the line' : `missing closing ${part}`;
