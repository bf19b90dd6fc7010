import type { Results } from '../results.js';

/** One paragraph: when, where, and which versions. */
export function describeRun({ measuredAt, machine, syncMs, rounds, seconds, systems }: Results): string {
  const versions = systems.map(({ name, version }) =>
    name.includes(version) ? name : `${name} (${version})`,
  );
  return (
    `Measured on ${measuredAt.slice(0, 10)} in ${rounds} ${rounds === 1 ? 'round' : 'rounds'}, with ${seconds} s per load. ` +
    `Machine: ${machine}; writing and syncing 4 KiB takes ${syncMs.toFixed(2)} ms. Systems: ${versions.join('; ')}.`
  );
}
