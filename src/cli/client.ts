import { Clerk, type ClerkTarget } from '../client/clerk.js';
import { ClerkError } from '../client/errors.js';
import type { CallLimits } from '../client/retry-loop.js';
import { receiveLimitBytes } from '../rpc/channel.js';
import { clientCredentials, type CredentialFlags } from './credentials.js';
import { CommandFailure, exitCodes, type ExitCode } from './errors.js';
import { pinoLogger, type LogLevel } from './logger.js';
import { printJson, whenAborted, type Terminal } from './terminal.js';
import { clerkFailure } from './keys/failure.js';

/** Flags of every command that connects to a cluster. */
export interface ClientFlags extends CredentialFlags {
  readonly endpoints: readonly string[];
  /** Replaces `endpoints`. */
  readonly viewService?: string;
  /** Milliseconds. */
  readonly timeout: number;
  readonly json?: boolean;
  readonly logLevel: LogLevel;
}

export interface GetFlags extends ClientFlags {
  readonly raw?: boolean;
}

export interface PutFlags extends ClientFlags {
  readonly lease?: string;
}

/** @throws CommandFailure */
export async function getCommand(key: string, flags: GetFlags, terminal: Terminal): Promise<ExitCode> {
  const value = await call('get', flags, terminal, (clerk, limits) => clerk.find(key, limits));
  if (value === undefined) {
    if (flags.json) printJson(terminal, { found: false });
    else terminal.note('key not found');
    return exitCodes.keyMissing;
  }
  if (flags.json) printJson(terminal, { found: true, value });
  else terminal.out(flags.raw ? value : `${value}\n`);
  return exitCodes.done;
}

/** @throws CommandFailure */
export async function writeCommand(
  command: 'put' | 'append',
  key: string,
  value: string,
  flags: PutFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const text = await readValue(value, terminal);
  const { lease: leaseId } = flags;
  await call(command, flags, terminal, async (clerk, limits) => {
    if (leaseId === undefined) await clerk[command](key, text, limits);
    else await clerk.transaction({ then: [{ put: key, value: text, leaseId }] }, limits);
  });
  if (flags.json) printJson(terminal, {});
  return exitCodes.done;
}

/** @throws CommandFailure */
export async function putHashCommand(
  key: string,
  value: string,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const text = await readValue(value, terminal);
  const previousValue = await call('puthash', flags, terminal, (clerk, limits) =>
    clerk.putHash(key, text, limits),
  );
  if (flags.json) printJson(terminal, { previousValue });
  else terminal.out(`${previousValue}\n`);
  return exitCodes.done;
}

const readingCommands: readonly string[] = [
  ...['get', 'list', 'watch', 'export'],
  ...['lease keep-alive', 'lease show', 'lease list'],
];

/** Sends the requests of a command. @throws CommandFailure */
export async function call<Value>(
  command: string,
  flags: ClientFlags,
  terminal: Terminal,
  send: (clerk: Clerk, limits: CallLimits) => Promise<Value>,
): Promise<Value> {
  const { endpoints, viewService, timeout: timeoutMs, logLevel } = flags;
  const logger = pinoLogger(logLevel, { command });
  const target: ClerkTarget = viewService === undefined ? { endpoints } : { viewService };
  const options = { ...target, ...(await clientCredentials(flags)) };
  const { sharedClerks } = terminal;
  const clerk = sharedClerks?.get(JSON.stringify(options)) ?? new Clerk(options);
  sharedClerks?.set(JSON.stringify(options), clerk);
  const startedAtMs = performance.now();
  logger.debug('call-started', 'calling', { ...target, timeoutMs });
  try {
    return await send(clerk, { timeoutMs, signal: terminal.interrupted });
  } catch (error) {
    if (!(error instanceof ClerkError)) throw error;
    throw clerkFailure(error, { command, writes: !readingCommands.includes(command), target, timeoutMs });
  } finally {
    logger.debug('call-ended', 'call ended', { milliseconds: Math.round(performance.now() - startedAtMs) });
    if (sharedClerks === undefined) await clerk.close();
  }
}

/** Returns the argument, or standard input for `-`. @throws CommandFailure */
async function readValue(argument: string, terminal: Terminal): Promise<string> {
  if (argument !== '-') return argument;
  const interrupted = whenAborted(terminal.interrupted).then(() => {
    throw new CommandFailure({
      kind: 'interrupted',
      message: 'interrupted; nothing was written',
      outcome: 'not-executed',
    });
  });
  const bytes = await Promise.race([readInput(terminal), interrupted]);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw invalidInput('the value on standard input is not valid UTF-8');
  }
}

/** Reads up to the size of a gRPC message. The store checks the limit of a value, and reports it. */
async function readInput(terminal: Terminal): Promise<Uint8Array> {
  try {
    return await terminal.readInput(receiveLimitBytes);
  } catch (error) {
    throw error instanceof RangeError ? invalidInput(error.message) : error;
  }
}

const invalidInput = (message: string): CommandFailure =>
  new CommandFailure({ kind: 'invalid', message, outcome: 'not-executed' });
