import { expect } from 'chai';
import { spawnSync } from 'node:child_process';

/** Keeps the background compiler busy with functions that it inlines, and changes the settings back and forth meanwhile. */
const program = `
  import { setFlagsFromString } from 'node:v8';
  import { optimizeSooner } from '${new URL('../../src/nodejs/compiler.js', import.meta.url).href}';
  Object.defineProperty(process.versions, 'node', { value: '20.19.0' });
  const steps = Array.from({ length: 25 }, (_, index) => 'x = (x * ' + (index + 3) + ' + y) | 0;').join('');
  for (let round = 0; round < 300; round += 1) {
    const inner = 'function inner(x, y) {' + steps + 'return x + ' + round + '}';
    const outer = new Function(inner + 'return () => { let sum = 0; for (let i = 0; i < 30; i++) sum = inner(sum, i); return sum }')();
    for (let call = 0; call < 400; call += 1) {
      outer();
      if (call % 2 === 0) optimizeSooner();
      else setFlagsFromString('--max-inlined-bytecode-size=460');
    }
  }`;

describe('the settings of the compiler', () => {
  it('can change while it compiles', () => {
    // On the command line, the flag in the program would count as a setting of the user.
    const { status, signal } = spawnSync(process.execPath, ['--input-type=module'], {
      input: program,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    expect([status, signal]).to.deep.equal([0, null]);
  });
});
