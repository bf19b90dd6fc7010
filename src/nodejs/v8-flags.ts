/**
 * The flags of V8 and the internal bindings of Node.js can change in any release line, and no attempt to use them is safe: an unknown flag
 * prints to standard error, and a frozen flag or a changed binding aborts the process. A line newer than the tested ones therefore runs
 * with its defaults. Everything that depends on this file must remain correct then, and keep its memory bounded.
 */

/** Raise this once `make test-real` passes on the next line with the new value. */
const newestTestedLine = 26;

export const isTestedLine = Number.parseInt(process.versions.node, 10) <= newestTestedLine;

/** Does nothing on a line that has not been tested. */
export function setV8Flag(flag: string): void {
  if (isTestedLine) process.getBuiltinModule('node:v8').setFlagsFromString(flag);
}
