import { setFlagsFromString } from 'node:v8';

const flags = {
  'interrupt-budget': '--interrupt-budget=20000',
  'max-inlined-bytecode-size-cumulative': '--max-inlined-bytecode-size-cumulative=150',
};

/**
 * A request passes through hundreds of short functions, which V8 optimizes late and at a high cost. These settings make it compile
 * them sooner and in smaller units. They are measured only with Node.js 20; later versions have other compilers and flags.
 */
export function optimizeSooner(): void {
  if (!process.versions.node.startsWith('20.')) return;
  const given = process.execArgv.join(' ').replaceAll('_', '-');
  for (const [name, flag] of Object.entries(flags)) if (!given.includes(name)) setFlagsFromString(flag);
}
