import { expect } from 'chai';
import { runCommandLine } from '../fake-terminal.js';

/** Invalid command lines of `synod sim`, and a pattern of the error message. */
const wrong: readonly (readonly [string, readonly string[], RegExp])[] = [
  ['an unknown engine', ['--engine', 'raft'], /'raft' is invalid.* paxos, omnipaxos, primary-backup, all/],
  ['no seeds', ['--seeds', '0'], /'0' is invalid.*whole number from 1 to 10000000/],
  ['a number of seeds that is not a number', ['--seeds', 'many'], /'many' is invalid.*whole number/],
  ['a first seed below 0', ['--from', '-1'], /'-1' is invalid.*whole number from 0 to 4294967295/],
  ['a seed above the highest', ['--seed', '4294967296'], /'4294967296' is invalid.*0 to 4294967295/],
  [
    'a range of seeds above the highest',
    ['--from', '4294967290', '--seeds', '10'],
    /--from 4294967290 --seeds 10 exceeds the highest seed, 4294967295: use --from 4294967286 or lower/,
  ],
  ['one replica', ['--replicas', '1'], /'1' is invalid.*odd number from 3 to 9/],
  ['two replicas', ['--replicas', '2'], /'2' is invalid.*odd number from 3 to 9/],
  ['an even number of replicas', ['--replicas', '4'], /'4' is invalid.*odd number from 3 to 9/],
  ['too many replicas', ['--replicas', '11'], /'11' is invalid.*odd number from 3 to 9/],
  ['no operations', ['--operations', '0'], /'0' is invalid.*1 to 100000/],
  ['no steps', ['--steps', '0'], /'0' is invalid.*1 to 3000000/],
  ['no jobs', ['--jobs', '0'], /'0' is invalid.*1 to 256/],
  [
    'faults that are not numbers',
    ['--seed', '1', '--faults', '1,x'],
    /'1,x' is invalid.*comma-separated.*"none"/,
  ],
  ['an empty list of faults', ['--seed', '1', '--faults', ''], /'' is invalid.*"none"/],
  [
    'an unknown fault',
    ['--seed', '1', '--faults', '3,99'],
    /--faults 99: seed 1 has 1\d faults, numbered from 0 to 1\d$/m,
  ],
  ['--faults without --seed', ['--faults', '1'], /--faults requires --seed: add --seed SEED/],
  ['--trace without --seed', ['--seeds', '2', '--trace'], /--trace requires --seed: add --seed SEED/],
  ['--page without --seed', ['--page', 'x.html'], /--page requires --seed/],
  [
    'a page in a missing directory',
    ['--seed', '1', '--page', '/nowhere/x.html'],
    /--page \S+ cannot be written/,
  ],
  ['--picture without --seed', ['--picture', 'x.html'], /--picture requires --seed: add --seed SEED/],
  ['--seed with --seeds', ['--seed', '1', '--seeds', '2'], /'--seed <seed>' cannot be used with .*'--seeds/],
  ['--seed with --from', ['--seed', '1', '--from', '2'], /cannot be used with option '--from/],
  [
    '--seed with all engines',
    ['--seed', '1', '--engine', 'all'],
    /--seed simulates a single engine: use --engine paxos/,
  ],
  ['--seed with --jobs', ['--seed', '1', '--jobs', '2'], /cannot be used with option '--jobs/],
  ['--seed with --record', ['--seed', '1', '--record', 'x'], /cannot be used with option '--record/],
  ['--trace with --json', ['--seed', '1', '--trace', '--json'], /cannot be used with option '--/],
  ['--record with --steps', ['--steps', '9', '--record', 'x'], /cannot be used with option/],
  [
    '--totals with --seeds',
    ['--totals', 'x', '--seeds', '2'],
    /'--totals <file>' cannot be used with .*'--seeds/,
  ],
  ['--totals of a missing file', ['--totals', '/nowhere/at/all'], /\/nowhere\/at\/all contains no results/],
  [
    'a picture in a missing directory',
    ['--seed', '1', '--picture', '/nowhere/x.html'],
    /--picture \/nowhere\/x.html cannot be written/,
  ],
  ['a directory as --record', ['--record', '/tmp'], /--record \/tmp cannot be written \(it is a directory\)/],
];

describe('Usage errors of synod sim', () => {
  for (const [name, flags, pattern] of wrong) {
    it(`print one line and exit with code 64: ${name}`, async () => {
      const { exitCode, stdout, stderr } = await runCommandLine(['sim', ...flags]);
      expect([exitCode, stdout], stderr).to.deep.equal([64, flags.includes('--json') ? stdout : '']);
      const line = flags.includes('--json') ? stdout : stderr;
      expect(line).to.match(pattern);
      expect(line.trimEnd()).not.to.contain('\n');
    });
  }
});
