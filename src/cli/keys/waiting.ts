import { realClock } from '../../nodejs/clock.js';
import type { ClientFlags } from '../client.js';
import type { Terminal } from '../terminal.js';

async function warnIfUnreachable(flags: ClientFlags, terminal: Terminal, ended: AbortSignal): Promise<void> {
  await realClock.sleep(flags.timeout, ended);
  if (ended.aborted) return;
  // Imported on demand: most waits end earlier.
  const { fetchAll, noReplicaReachable } = await import('../status/fetch.js');
  const statuses = await fetchAll(flags.endpoints, flags, { interrupted: ended });
  const unreachable = statuses.filter((status) => !status.reachable);
  if (unreachable.length === statuses.length)
    terminal.note(`warning: ${noReplicaReachable(unreachable).message}; still trying`);
}

/** Awaits a call without a time limit. After `--timeout`, a warning names the cause if no replica can be reached. */
export async function waitWithWarning<Value>(
  waiting: Promise<Value>,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<Value> {
  const ended = new AbortController();
  // The outcome of the command does not depend on the warning.
  if (flags.viewService === undefined)
    warnIfUnreachable(flags, terminal, ended.signal).catch(() => undefined);
  try {
    return await waiting;
  } finally {
    ended.abort();
  }
}
