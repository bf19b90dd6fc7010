import { setV8Flag } from './v8-flags.js';

// These change while V8 compiles in the background. It aborts if `--max-inlined-bytecode-size` falls then, so that limit must stay.
const flags = [
  // A function is optimized after fewer calls.
  '--interrupt-budget=12000',
  // Long functions do not wait for the short ones that they would inline, which then need no compilation of their own.
  '--bytecode-size-allowance-per-tick=5000',
  '--max-bytecode-size-for-early-opt=0',
  // The bodies of loops are compiled only once.
  '--no-turbo-loop-peeling',
];

/**
 * A request passes through hundreds of short functions, which V8 optimizes late and at a high cost. These settings make it compile
 * them sooner. Node.js 26 has a cheaper compiler for that phase, and gains nothing from such settings.
 */
export function optimizeSooner(): void {
  if (!process.versions.node.startsWith('20.')) return;
  const given = process.execArgv.join(' ').replaceAll('_', '-');
  for (const flag of flags) if (!given.includes(flag.replace(/^--(no-)?|=.*/g, ''))) setV8Flag(flag);
}
