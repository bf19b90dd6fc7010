import { resolve } from 'node:path';
import { exitCodes, type ExitCode } from './errors.js';
import { run } from './program.js';
import type { Terminal } from './terminal.js';

/** A program that runs a command line of `synod`. The view-service lab names three. */
export interface CommandAlias {
  /** The program and its arguments: `pbc VIEW KEY [VALUE]`. */
  readonly usage: string;
  readonly description: string;
  readonly example: string;
  /** The number of leading arguments that are addresses. */
  readonly addressCount: number;
  /** Returns the command line of `synod`, or undefined if the number of arguments is wrong. */
  readonly expand: (commandLine: readonly string[]) => readonly string[] | undefined;
}

/** Runs an alias and returns its exit code. Never rejects. */
export async function runAlias(
  { usage, description, example, addressCount, expand }: CommandAlias,
  commandLine: readonly string[],
  terminal: Terminal,
): Promise<ExitCode> {
  const [first] = commandLine;
  if (first === '--help' || first === '-h') {
    terminal.out(`Usage: ${usage}\n\n${description}\n\nExample:\n  $ ${example}\n`);
    return exitCodes.done;
  }
  const hasFlag = commandLine.slice(0, addressCount).some((argument) => argument.startsWith('-'));
  const expanded = hasFlag ? undefined : expand(commandLine);
  if (expanded === undefined) {
    terminal.note(`usage: ${usage}`);
    return exitCodes.usage;
  }
  return run(expanded, terminal);
}

/**
 * Converts a socket path to `unix:/PATH`. Returns addresses unchanged, and also an empty text or one that ends like a port,
 * so that `synod` reports the syntax error.
 */
export function normalizeAddress(text: string): string {
  const isAddress = text === '' || text.startsWith('unix:') || (!text.includes('/') && /:\d+$/.test(text));
  return isAddress ? text : `unix:${resolve(text)}`;
}

const addressHelp = 'An address is HOST:PORT or the path of a socket.';

export const viewdAlias: CommandAlias = {
  usage: 'viewd ADDRESS',
  description: `Runs the view service of a primary-backup cluster, like synod viewd. ${addressHelp}`,
  example: 'viewd /tmp/viewservice-socket',
  addressCount: 1,
  expand: ([address, ...rest]) =>
    address === undefined || rest.length > 0
      ? undefined
      : ['viewd', '--insecure', '--listen', normalizeAddress(address)],
};

export const pbdAlias: CommandAlias = {
  usage: 'pbd VIEW ADDRESS',
  description:
    'Runs a server of a primary-backup cluster at ADDRESS, like synod serve. VIEW is the address of the view service.\n' +
    addressHelp,
  example: 'pbd /tmp/viewservice-socket /tmp/pbserver-1',
  addressCount: 2,
  expand: ([view, address, ...rest]) =>
    view === undefined || address === undefined || rest.length > 0
      ? undefined
      : [
          ...['serve', '--insecure', '--engine', 'primary-backup'],
          ...['--view-service', normalizeAddress(view), '--address', normalizeAddress(address)],
        ],
};

export const pbcAlias: CommandAlias = {
  usage: 'pbc VIEW KEY [VALUE]',
  description:
    'Sets KEY to VALUE, or prints the value of KEY, like synod put and synod get. VIEW is the address of the view\n' +
    `service. ${addressHelp}`,
  example: 'pbc /tmp/viewservice-socket key1 value1',
  addressCount: 1,
  expand: ([view, key, value, ...rest]) => {
    if (view === undefined || key === undefined || rest.length > 0) return undefined;
    const request = ['--view-service', normalizeAddress(view), '--', key];
    return value === undefined ? ['get', ...request] : ['put', ...request, value];
  },
};
