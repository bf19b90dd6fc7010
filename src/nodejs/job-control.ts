/**
 * The job control of POSIX. Node.js can give a child its own process group only together with its own session, in which the child has
 * no terminal. The constants are equal on Linux and macOS.
 */
import { openSync } from 'node:fs';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import { hasCode } from '../runtime/errors.js';
import { libcFunction } from './libc.js';

/** POSIX_SPAWN_SETPGROUP and POSIX_SPAWN_SETSIGDEF. */
const spawnFlags = 2 | 4;
/** WNOHANG and WUNTRACED. */
const waitFlags = 1 | 2;
const ignoreSignal = 1;
const setChildSubreaper = 36;

/** Room for a type whose size only the C library knows. */
const opaque = (): BigInt64Array => new BigInt64Array(128);

/**
 * Starts a program as the leader of a new process group, with the given descriptors as its standard streams. Returns its process id.
 * Only `changedChildren` reports its end.
 * @throws Error
 */
export function spawnGroup(
  words: readonly string[],
  environment: readonly string[],
  streams: readonly number[],
): number {
  const attributes = opaque();
  const allSignals = opaque();
  libcFunction('int sigfillset(void *)')(allSignals);
  libcFunction('int posix_spawnattr_init(void *)')(attributes);
  libcFunction('int posix_spawnattr_setsigdefault(void *, void *)')(attributes, allSignals);
  libcFunction('int posix_spawnattr_setflags(void *, short)')(attributes, spawnFlags);
  const actions = opaque();
  libcFunction('int posix_spawn_file_actions_init(void *)')(actions);
  for (const [target, source] of streams.entries())
    libcFunction('int posix_spawn_file_actions_adddup2(void *, int, int)')(actions, source, target);
  const pid = new Int32Array(1);
  const spawn = libcFunction(
    'int posix_spawnp(void *, const char *, void *, void *, const char **, const char **)',
  );
  const [program = ''] = words;
  const errno = spawn(pid, program, actions, attributes, [...words, null], [...environment, null]);
  // Like `execvp`, leave a script without `#!` to the shell.
  if (errno === constants.errno.ENOEXEC && program !== '/bin/sh')
    return spawnGroup(['/bin/sh', '-c', '"$@"', 'sh', ...words], environment, streams);
  const [started = 0] = pid;
  if (errno !== 0) throw new Error(`spawn ${program} ${getSystemErrorName(-errno)}`);
  return started;
}

export type ChildChange =
  | { readonly pid: number; readonly kind: 'exited'; readonly code: number }
  | { readonly pid: number; readonly kind: 'killed' | 'stopped'; readonly signal: number };

/** The children that have ended or stopped since the last call. The process must have none from `node:child_process`. */
export function* changedChildren(): Generator<ChildChange> {
  const result = new Int32Array(1);
  for (let pid = nextChanged(result); pid > 0; pid = nextChanged(result)) {
    const [status = 0] = result;
    const low = status & 0x7f;
    const high = (status >> 8) & 0xff;
    if (low === 0) yield { pid, kind: 'exited', code: high };
    else if (low === 0x7f) yield { pid, kind: 'stopped', signal: high };
    else yield { pid, kind: 'killed', signal: low };
  }
}

function nextChanged(status: Int32Array): number {
  try {
    return libcFunction('int waitpid(int, void *, int)')(-1, status, waitFlags);
  } catch (error) {
    // Node.js has no name for this error.
    if (error instanceof Error && 'errno' in error && error.errno === -constants.errno.ECHILD) return 0;
    throw error;
  }
}

/** A process stays in its group until its parent collects it, which the first process of a container may never do. */
export function adoptOrphans(): void {
  try {
    libcFunction('int prctl(int, long, long, long, long)')(setChildSubreaper, 1, 0, 0, 0);
  } catch {
    // Only Linux has this call. On macOS, launchd collects them.
  }
}

/** Moves this process into a group of its own, and returns the group that it has left. */
export function leaveGroup(): number {
  const group = libcFunction('int getpgrp(void)')();
  libcFunction('int setpgid(int, int)')(0, 0);
  return group;
}

/** Returns false if the group has no process left. The signal 0 only tests that. */
export function signalGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal);
  } catch (error) {
    // The other error means that the remaining processes belong to another user.
    return !hasCode(error, 'ESRCH');
  }
}

/** The terminal of the session. Its foreground group may read it, and gets the signals of Ctrl-C and Ctrl-Z. */
export class ControllingTerminal {
  private constructor(private readonly descriptor: number) {}

  /** Returns undefined if the session has no terminal. */
  static open(): ControllingTerminal | undefined {
    let descriptor: number;
    try {
      descriptor = openSync('/dev/tty', 'r');
    } catch {
      return undefined;
    }
    // Otherwise a process in the background is stopped when it changes the foreground.
    libcFunction('intptr_t signal(int, intptr_t)')(constants.signals.SIGTTOU, ignoreSignal);
    return new ControllingTerminal(descriptor);
  }

  /** Puts the group `to` into the foreground, if the group `from` is there. Returns whether it has done so. */
  pass(from: number, to: number): boolean {
    try {
      if (libcFunction('int tcgetpgrp(int)')(this.descriptor) !== from) return false;
      libcFunction('int tcsetpgrp(int, int)')(this.descriptor, to);
      return true;
    } catch {
      // The terminal has hung up, or the group has ended.
      return false;
    }
  }
}
