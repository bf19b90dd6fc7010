import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { access, mkdir, readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { fileURLToPath } from 'node:url';
import { Clerk } from '../src/index.js';
import { encodeCommand } from '../src/state/parts/command.js';
import { defaultSessionParameters } from '../src/state/limits.js';
import { KeyValueStateMachine } from '../src/state/machine.js';
import { realClock } from '../src/nodejs/clock.js';
import { nodeDisk } from '../src/nodejs/disk.js';
import { realRandom } from '../src/nodejs/random.js';
import { openDataDirectory } from '../src/replica/directory/data-directory.js';
import { replicaId } from '../src/replicated-log/ids.js';
import { seededRandom } from '../src/runtime/random.js';
import { peerAddressOf } from '../src/server/addresses.js';

/**
 * Time from the start of a replica's process to its first answer, with a snapshot of so many keys. Creates the data
 * directory if it does not exist. Usage:
 * node build/bench/start.js [--json] [--rounds n] [--keys n] [--value-bytes n] [--engine omnipaxos|paxos] directory
 */
const { values, positionals } = parseArgs({
  options: {
    json: { type: 'boolean', default: false },
    rounds: { type: 'string', default: '3' },
    keys: { type: 'string', default: '1000000' },
    'value-bytes': { type: 'string', default: '256' },
    engine: { type: 'string', default: 'omnipaxos' },
  },
  allowPositionals: true,
});
const [directory] = positionals;
if (directory === undefined) throw new Error('name a directory for the data');
const address = '127.0.0.1:7831';
const peerAddress = peerAddressOf(address);
const clusterId = 'start-benchmark';
const commandPath = fileURLToPath(new URL('../src/cli/main.js', import.meta.url));
const slotCommands = 256;

/** Keys have 16 to 39 bytes. */
const keyOf = (index: number): string =>
  `item/${String(index).padStart(11, '0')}${'/part'.repeat(index % 4)}${'abcdefgh'.slice(0, index % 9)}`;

/** Writes random text, because a disk or file system could compress repeated text. */
function filledState(): KeyValueStateMachine {
  const random = seededRandom(1);
  const letters = Array.from({ length: 65_536 }, () => String.fromCharCode(97 + random.below(26))).join('');
  const state = new KeyValueStateMachine({
    sessionParameters: defaultSessionParameters,
    members: [{ id: replicaId(1), address: peerAddress }],
  });
  const [opened] = state.apply(0, [encodeCommand({ kind: 'open-session', idOffset: 1 })]);
  if (opened?.kind !== 'session-opened') throw new Error('no session');
  const valueBytes = Number(values['value-bytes']);
  const keys = Number(values.keys);
  for (let slot = 1, sequence = 1; sequence <= keys; slot += 1) {
    const commands: Uint8Array[] = [];
    for (; commands.length < slotCommands && sequence <= keys; sequence += 1) {
      const start = random.below(letters.length - valueBytes);
      commands.push(
        encodeCommand({
          kind: 'write',
          session: { clientId: opened.clientId, sequence, acknowledgedThrough: sequence - 1 },
          operation: { kind: 'put', key: keyOf(sequence), value: letters.slice(start, start + valueBytes) },
        }),
      );
    }
    state.apply(slot, commands);
  }
  return state;
}

async function createDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true });
  const { log } = await openDataDirectory({
    disk: nodeDisk(path),
    clock: realClock,
    random: realRandom,
    expected: {
      engine: values.engine,
      members: [{ id: replicaId(1), address: peerAddress }],
      sessionParameters: defaultSessionParameters,
      replica: replicaId(1),
      clusterId,
    },
    newClusterId: clusterId,
    initialSnapshot: filledState().snapshot(),
    fatal: () => undefined,
  });
  await log.close();
}

/** Runs one replica until it has answered a Get. */
async function round(path: string) {
  const start = performance.now();
  const flags = [
    '--id',
    '1',
    '--peers',
    `1=${peerAddress}`,
    '--cluster-id',
    clusterId,
    '--engine',
    values.engine,
  ];
  const replica = spawn(
    process.execPath,
    [...process.execArgv, commandPath, 'serve', ...flags, '--data-dir', path, '--log-level', 'warn'],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  await once(createInterface(replica.stdout), 'line');
  const listeningMs = performance.now() - start;
  const clerk = new Clerk({ endpoints: [address] });
  const value = await clerk.get(keyOf(1), { timeoutMs: 30_000 });
  if (value === '') throw new Error('the key is missing');
  const answeredMs = performance.now() - start;
  const status = await readFile(`/proc/${replica.pid}/status`, 'utf8').catch(() => '');
  const [residentMib, peakMib] = ['VmRSS', 'VmHWM'].map((name) =>
    Math.round(Number(new RegExp(`${name}:\\s*(\\d+)`).exec(status)?.[1] ?? NaN) / 1024),
  );
  await clerk.close();
  replica.kill('SIGINT');
  await once(replica, 'exit');
  return { listeningMs: Math.round(listeningMs), answeredMs: Math.round(answeredMs), residentMib, peakMib };
}

const exists = await access(`${directory}/identity`).then(
  () => true,
  () => false,
);
if (!exists) await createDirectory(directory);
for (let index = 0; index < Number(values.rounds); index += 1) {
  const measured = await round(directory);
  console.log(
    values.json
      ? JSON.stringify(measured)
      : `listening after ${measured.listeningMs} ms, first response after ${measured.answeredMs} ms; ` +
          `${measured.residentMib} MiB resident, ${measured.peakMib} MiB at the peak`,
  );
}
