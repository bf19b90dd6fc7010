import type { Results } from '../results.js';

/** One paragraph: when, where, and which versions. */
export function describeRun(results: Results): string {
  const { measuredAt, machine, syncMs, rounds, seconds, heavyWriteSeconds = seconds, systems } = results;
  const longer =
    heavyWriteSeconds === seconds
      ? ''
      : `, and ${heavyWriteSeconds} s for writes of one key from 64 in flight`;
  const versions = systems.map(({ name, version }) =>
    name.includes(version) ? name : `${name} (${version})`,
  );
  return (
    `Measured on ${measuredAt.slice(0, 10)} in ${rounds} ${rounds === 1 ? 'round' : 'rounds'}, with ${seconds} s per load${longer}. ` +
    `Machine: ${machine}; writing and syncing 4 KiB takes ${syncMs.toFixed(2)} ms. Systems: ${versions.join('; ')}.`
  );
}
