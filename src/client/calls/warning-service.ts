import process from 'node:process';

/** The names come from the caller, so their number needs a bound. */
const warningLimit = 100;
const warned = new Set<string>();

/** Emits each process warning once, because a call with a misspelt option can run in a loop. */
export function warnOfIgnored(name: string, advice: string): void {
  const message = `the clerk ignores ${name.replaceAll(/\[\d+\]/g, '[]')}; ${advice}`;
  if (warned.has(message) || warned.size === warningLimit) return;
  warned.add(message);
  process.emitWarning(message, { code: 'SYNOD_IGNORED_OPTIONS' });
}
