/** Replaces the defaults of Node.js that an operator would not expect of a server. Only programs call this, and never the library. */
import { writeFileSync } from 'node:fs';

export const hasNodeFlag = (pattern: RegExp): boolean =>
  pattern.test([...process.execArgv, process.env['NODE_OPTIONS']].join(' '));

/** Node.js undoes `nohup` as it starts, so the launcher reports it. */
export const ignoresHangup = (): boolean => process.env['SYNOD_NOHUP'] === '1';

/**
 * Without a listener, SIGUSR1 opens a debugger for all users of the machine, and SIGUSR2 and SIGALRM kill the process. Flags such as
 * `--heapsnapshot-signal` add their own listeners, and so keep working.
 */
export function ignoreStraySignals(): void {
  const ignore = (): void => undefined;
  if (!hasNodeFlag(/--(inspect|debug[-_]port)/)) process.on('SIGUSR1', ignore);
  process.on('SIGUSR2', ignore).on('SIGALRM', ignore);
  if (ignoresHangup()) process.on('SIGHUP', ignore);
}

/** Sets the command line that `ps` shows. Its first word is the name for `pidof` and `pgrep -x`. */
export function nameProcess(name: string, words: readonly string[]): void {
  if (hasNodeFlag(/--title\b/)) return;
  process.title = [name, ...words].join(' ');
  try {
    // Node.js has set the name to the first 15 characters of the whole line.
    writeFileSync('/proc/self/comm', name);
  } catch {
    // Only Linux has this file.
  }
}
