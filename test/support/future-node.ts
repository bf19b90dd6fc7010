/**
 * Flags that make a process look like a future Node.js, which aborts at any change to a flag of V8. The version is false only on the main
 * thread.
 */
export const futureNodeFlags = [
  '--freeze-flags-after-init',
  `--import=data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '99.0.0' })`,
];
