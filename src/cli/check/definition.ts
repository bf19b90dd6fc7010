import { keyCountLimit, prefixLimitBytes } from '../../check/load/workload.js';
import { clientOptions, durationOption, fileOption, highestSeed, integer, valueOption } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

const clientLimit = 1000;
const rateLimit = 100_000;

/** A key is the prefix, the run id, a slash and the name. */
const userPrefixLimitBytes = prefixLimitBytes - '01234567/'.length;

function parsePrefix(text: string): string {
  if (!text.isWellFormed()) throw new RangeError('The prefix is not valid UTF-8');
  const bytes = Buffer.byteLength(text, 'utf8');
  if (bytes <= userPrefixLimitBytes) return text;
  throw new RangeError(`The prefix is ${bytes} bytes long; the limit is ${userPrefixLimitBytes}`);
}

export const checkDefinition = (): CommandDefinition => ({
  name: 'check',
  description: 'send requests to a running cluster and check the responses for linearizability',
  options: [
    ...clientOptions(),
    valueOption('--clients <count>', 'number of concurrent clients', integer(1, clientLimit)).default(16),
    durationOption('--duration', 'how long to send requests', 30_000),
    valueOption('--rate <count>', 'requests per second across all clients', integer(1, rateLimit)).default(
      500,
    ),
    valueOption('--prefix <text>', 'key prefix, to which a random run id is appended', parsePrefix).default(
      'check-',
    ),
    valueOption(
      '--keys <count>',
      'number of keys; the default is at least 64',
      integer(1, keyCountLimit),
    ).default(undefined, 'one per 1000 requests'),
    valueOption('--seed <seed>', 'seed for the workload; random by default', integer(0, highestSeed)),
    fileOption('--picture', 'HTML file for the diagram of a violation').default(
      undefined,
      'synod-check-RUN.html',
    ),
    fileOption('--history', 'write the history to this file, regardless of the verdict'),
  ],
  example: 'synod check --duration 1m',
  load: async () => (await import('./command.js')).checkCommand,
});
