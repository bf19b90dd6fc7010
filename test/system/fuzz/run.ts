import { status } from '@grpc/grpc-js';
import { parseArgs } from 'node:util';
import type { AnyEngineName } from '../../../src/replica/engine/engine.js';
import { killCommands } from '../processes/command.js';
import { fuzzCluster, type Progress } from './fuzzer.js';

const engines: readonly AnyEngineName[] = ['paxos', 'omnipaxos', 'primary-backup'];

const help = `Sends random messages to a cluster of three processes: to all services, as a stranger and as a peer.
Fails if a replica dies, hangs or differs from the others, or if a known key changes.

  make fuzz                      all engines, about a minute
  make fuzz COUNT=100000         messages for each engine
  make fuzz SEED=7 ENGINE=paxos  other messages, and one engine

Options of ARGS: --engine NAME (${engines.join(', ')}), --seed NUMBER, --count NUMBER, --help`;

const { values } = parseArgs({
  options: {
    engine: { type: 'string', multiple: true, default: [...engines] },
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '20000' },
    help: { type: 'boolean', default: false },
  },
});

function wholeNumber(name: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0 && value < 2 ** 31) return value;
  console.error(`--${name} must be a whole number from 1, not "${text}"`);
  return process.exit(2);
}

const describe = ({ sent, codes, refused }: Progress): string => {
  const answers = [...codes].sort(([, left], [, right]) => right - left);
  const shares = answers.map(([code, count]) => `${status[code] ?? code} ${count}`).join(', ');
  return `${sent} messages, ${refused} refused as garbled; answers: ${shares}`;
};

async function run(engine: AnyEngineName, seed: number, count: number): Promise<boolean> {
  try {
    await fuzzCluster({
      engine,
      seed,
      count,
      onProgress: (progress) => console.log(`${engine}: ${describe(progress)}`),
    });
    return true;
  } catch (error) {
    console.error(
      `${engine}: seed ${seed} FAILED: ${error instanceof Error ? error.message : String(error)}`,
    );
    return false;
  }
}

if (values.help) console.log(help);
else {
  const seed = wholeNumber('seed', values.seed);
  const count = wholeNumber('count', values.count);
  const unknown = values.engine.find((name) => !engines.some((engine) => engine === name));
  if (unknown !== undefined) {
    console.error(`there is no engine "${unknown}"; use ${engines.join(', ')}`);
    process.exit(2);
  }
  let isGood = true;
  for (const engine of engines.filter((name) => values.engine.includes(name)))
    isGood = (await run(engine, seed, count)) && isGood;
  await killCommands();
  process.exit(isGood ? 0 : 1);
}
