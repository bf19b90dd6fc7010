import { Option } from 'commander';
import { keyCountLimit, prefixLimitBytes } from '../../check/load/workload.js';
import { clientOptions, parseFile, parseWholeNumber, withUsageError } from '../flags.js';
import { formatDuration, parseDuration } from '../format.js';

const clientLimit = 1000;
const rateLimit = 100_000;
const seedLimit = 2 ** 32 - 1;

/** A key is the prefix, the run id, a slash and the name. */
const userPrefixLimitBytes = prefixLimitBytes - '01234567/'.length;

function parsePrefix(text: string): string {
  if (!text.isWellFormed()) throw new RangeError('The prefix is not valid UTF-8');
  const bytes = Buffer.byteLength(text, 'utf8');
  if (bytes <= userPrefixLimitBytes) return text;
  throw new RangeError(`The prefix has ${bytes} bytes; the limit is ${userPrefixLimitBytes}`);
}

export const checkOptions = (): Option[] => [
  ...clientOptions(),
  new Option('--clients <count>', 'number of concurrent clients')
    .default(16)
    .argParser(withUsageError((text) => parseWholeNumber(text, 1, clientLimit))),
  new Option('--duration <duration>', 'how long to send requests')
    .default(30_000, formatDuration(30_000))
    .argParser(withUsageError(parseDuration)),
  new Option('--rate <count>', 'requests per second, all clients combined')
    .default(500)
    .argParser(withUsageError((text) => parseWholeNumber(text, 1, rateLimit))),
  new Option('--prefix <text>', 'prefix of the keys, followed by a random id of the run')
    .default('check-')
    .argParser(withUsageError(parsePrefix)),
  new Option('--keys <count>', 'number of keys; one per 1000 requests if absent, at least 64')
    .default(undefined, 'one per 1000 requests')
    .argParser(withUsageError((text) => parseWholeNumber(text, 1, keyCountLimit))),
  new Option('--seed <seed>', 'seed of the workload; random if absent').argParser(
    withUsageError((text) => parseWholeNumber(text, 0, seedLimit)),
  ),
  new Option('--picture <file>', 'HTML file for a violation; synod-check-RUN.html if absent')
    .default(undefined, 'synod-check-RUN.html')
    .argParser(withUsageError(parseFile)),
  new Option('--history <file>', 'file for the history, written for every verdict').argParser(
    withUsageError(parseFile),
  ),
];
