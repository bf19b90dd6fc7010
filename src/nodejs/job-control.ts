/**
 * The job control of POSIX. Node.js can give a child its own process group only together with its own session, in which the child has
 * no terminal. The constants are equal on Linux and macOS.
 */
import { closeSync, openSync } from 'node:fs';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import { fromBinaryString } from '../runtime/bytes.js';
import { hasCode } from '../runtime/errors.js';
import type { Inheritance } from './inheritance.js';
import { libcFunction } from './libc.js';

/** POSIX_SPAWN_SETPGROUP, POSIX_SPAWN_SETSIGDEF and POSIX_SPAWN_SETSIGMASK. */
const spawnFlags = 2 | 4 | 8;
/** WNOHANG and WUNTRACED. */
const waitFlags = 1 | 2;
const ignoreSignal = 1;
const setChildSubreaper = 36;

/** Room for a type whose size only the C library knows. */
const opaque = (): BigInt64Array => new BigInt64Array(128);

function ignore(signal: number): void {
  libcFunction('intptr_t signal(int, intptr_t)')(signal, ignoreSignal);
}

/** Clears the flag that closes a descriptor on exec. `fcntl` is variadic, which some systems call differently. */
function keepOnExec(descriptor: number): void {
  const copy = libcFunction('int dup(int)')(descriptor);
  libcFunction('int dup2(int, int)')(copy, descriptor);
  closeSync(copy);
}

/** A program can only inherit that a signal is ignored, so this process ignores those signals from now on. */
function attributesFor({ ignoredSignals, blockedSignals }: Inheritance): BigInt64Array {
  // `sigfillset` leaves out the signals of the C library, which glibc would then have the program ignore.
  const defaults = opaque().fill(-1n);
  // A process that ignores SIGCHLD gets no exit codes.
  for (const signal of ignoredSignals.filter((each) => each !== constants.signals.SIGCHLD)) {
    ignore(signal);
    libcFunction('int sigdelset(void *, int)')(defaults, signal);
  }
  const mask = opaque();
  for (const signal of blockedSignals) libcFunction('int sigaddset(void *, int)')(mask, signal);
  const attributes = opaque();
  libcFunction('int posix_spawnattr_init(void *)')(attributes);
  libcFunction('int posix_spawnattr_setsigdefault(void *, void *)')(attributes, defaults);
  libcFunction('int posix_spawnattr_setsigmask(void *, void *)')(attributes, mask);
  libcFunction('int posix_spawnattr_setflags(void *, short)')(attributes, spawnFlags);
  return attributes;
}

/** A list of C strings with the bytes of binary strings, which need not be UTF-8. It is never freed. */
function stringList(texts: readonly string[]): BigInt64Array {
  const addresses = texts.map((text) =>
    libcFunction('intptr_t strdup(void *)')(fromBinaryString(`${text}\0`)),
  );
  return BigInt64Array.from([...addresses, 0], (address) => BigInt(address));
}

/**
 * Starts a program as the leader of a new process group, with the standard streams of this process. Returns its process id. Only
 * `changedChildren` reports its end.
 * @param inherited its descriptors must be open in this process
 * @throws Error
 */
export function spawnGroup(words: readonly string[], inherited: Inheritance): number {
  for (const descriptor of [0, 1, 2, ...inherited.descriptors]) keepOnExec(descriptor);
  const pid = new Int32Array(1);
  const spawn = libcFunction(
    'int posix_spawnp(void *, const char *, intptr_t, void *, const char **, void *)',
  );
  const [program = ''] = words;
  const noActions = 0;
  const environment = stringList(inherited.environment);
  const errno = spawn(pid, program, noActions, attributesFor(inherited), [...words, null], environment);
  // Like `execvp`, leave a script without `#!` to the shell.
  if (errno === constants.errno.ENOEXEC && program !== '/bin/sh')
    return spawnGroup(['/bin/sh', '-c', '"$@"', 'sh', ...words], inherited);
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
    ignore(constants.signals.SIGTTOU);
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
