import { Clerk } from '../../../src/index.js';

/** Keeps a number of calls under way until its input ends, and prints the number of responses now and then: `many-calls.js COUNT ENDPOINT…` */
const [count, ...endpoints] = process.argv.slice(2);
/** A clerk has up to 1,024 writes under way. */
const callsOfClerk = 1000;
let answered = 0;

async function call(clerk: Clerk, key: string): Promise<void> {
  for (;;) {
    try {
      await clerk.put(key, 'value', { timeoutMs: 60_000 });
      answered += 1;
      if (answered % 1000 === 0) console.log(answered);
    } catch {
      // Refused or timed out: the next call follows.
    }
  }
}

for (let first = 0; first < Number(count); first += callsOfClerk) {
  const clerk = new Clerk({ endpoints });
  for (let index = first; index < Math.min(first + callsOfClerk, Number(count)); index += 1)
    void call(clerk, `many ${index}`);
}
process.stdin.resume();
process.stdin.once('end', () => process.exit());
