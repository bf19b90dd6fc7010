import { setTimeout as sleep } from 'node:timers/promises';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { whenAborted, type Terminal } from '../terminal.js';
import { startFailure, stopFailure } from './failure.js';
import type { ServerMessage } from './ipc.js';

/** A replica, a primary/backup server or the view service. */
export interface ServerDefinition {
  /** For error messages: `replica 1`. */
  readonly name: string;
  /** @param onFailure called when the server has stopped itself after an error */
  readonly start: (onFailure: (error: unknown) => void) => Promise<RunningServer>;
  /** Printed on standard error once the server listens. */
  readonly startupNotice: string;
  /** Printed on standard output once the server listens. */
  readonly startupLine: (pid: number, address: string) => string;
}

export interface RunningServer {
  /** The listen address, for clients. */
  readonly address: string;
  /** The id of a replica. */
  readonly id?: number;
  close(): Promise<void>;
}

/** The command has 2 seconds to exit after Ctrl-C. */
const closeLimitMs = 1500;

/** Runs a server until it fails, a signal arrives or the parent process exits. @throws CommandFailure */
export async function runServer(server: ServerDefinition, terminal: Terminal): Promise<ExitCode> {
  const { parentProcess } = terminal;
  const stopped = whenAborted(
    AbortSignal.any([
      terminal.interrupted,
      ...(parentProcess === undefined ? [] : [parentProcess.disconnected]),
    ]),
  );
  try {
    await runUntilStopped(stopped, server, terminal);
    return exitCodes.done;
  } catch (error) {
    if (parentProcess === undefined || !(error instanceof CommandFailure)) throw error;
    // The parent process prints the error.
    await notifyParent(terminal, { kind: 'failed', message: error.message });
    return error.exitCode;
  }
}

const notifyParent = async ({ parentProcess }: Terminal, message: ServerMessage): Promise<void> =>
  parentProcess?.send(message);

/** If stopped during the start, returns without cleanup: the process exits as after a kill. @throws CommandFailure */
async function runUntilStopped(
  stopped: Promise<void>,
  server: ServerDefinition,
  terminal: Terminal,
): Promise<void> {
  let onFailure: (error: unknown) => void = () => undefined;
  const failure = new Promise<unknown>((resolve) => (onFailure = resolve));
  const starting = server.start(onFailure).catch((error: unknown) => {
    throw startFailure(error);
  });
  const started = await Promise.race([starting, stopped]);
  if (started === undefined) return;
  announce(started, server, terminal);
  await notifyParent(terminal, { kind: 'listening', address: started.address, id: started.id });
  const error = await Promise.race([stopped, failure.then(stopFailure)]);
  await Promise.race([started.close(), sleep(closeLimitMs)]);
  if (error !== undefined) {
    throw terminal.parentProcess === undefined ? withServerName(server.name, error) : error;
  }
}

/** Prints the startup messages, unless `dev` has started the server and prints its own. */
function announce(
  { address }: RunningServer,
  { startupNotice, startupLine }: ServerDefinition,
  terminal: Terminal,
): void {
  if (terminal.parentProcess !== undefined) return;
  terminal.note(startupNotice);
  terminal.out(startupLine(process.pid, address));
}

const withServerName = (name: string, { details }: CommandFailure): CommandFailure =>
  new CommandFailure({
    ...details,
    message: `${name} stopped itself to protect the data: ${details.message}`,
  });
