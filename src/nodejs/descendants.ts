import { readdirSync, readFileSync } from 'node:fs';

interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
}

/** Returns undefined if the process has ended. */
function entryOf(pid: number): ProcessEntry | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The name of the program can contain spaces and parentheses.
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ', 4);
    const [, parent = 0, group = 0, session = 0] = fields.map(Number);
    return { pid, parent, group, session };
  } catch {
    return undefined;
  }
}

/** The process groups of the descendants of a process that have stayed in its session. Empty except on Linux. */
export function descendantGroups(ancestor: number): Set<number> {
  const groups = new Set<number>();
  const own = entryOf(ancestor);
  if (own === undefined) return groups;
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  const inSession = pids
    .flatMap((pid) => entryOf(pid) ?? [])
    .filter(({ session }) => session === own.session);
  const children = Map.groupBy(inSession, ({ parent }) => parent);
  const found = new Set([ancestor]);
  for (const parent of found)
    for (const { pid, group } of children.get(parent) ?? []) {
      found.add(pid);
      groups.add(group);
    }
  groups.delete(own.group);
  return groups;
}
