import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Clerk } from '../src/client/index.js';
import { median, summarize } from './statistics.js';
import { etcd } from './systems/etcd.js';
import { goProgram, ownCheckout } from './systems/programs.js';
import { synod } from './systems/synod.js';
import { Workspace } from './systems/workspace.js';

// Compares the Clerk with the npm package etcd3, which `make build/interop/.shared` installs, at the leader of one cluster:
// node build/bench/clients.js [--baseline CHECKOUT] [--etcd] [--rounds N]

interface Client {
  put(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  close(): unknown;
}

interface Etcd3Package {
  Etcd3: new (options: { hosts: string }) => {
    put(key: string): { value(value: string): { exec(): Promise<unknown> } };
    get(key: string): { string(): Promise<unknown> };
    close(): void;
  };
}

interface Slice {
  readonly perSecond: number;
  /** Of this process, for each call. */
  readonly cpuMicroseconds: number;
}

type Method = 'put' | 'get';

const sliceMs = 250;
const warmUpRounds = 3;
const value = 'v'.repeat(256);

function etcd3(endpoint: string): Client {
  const { Etcd3 } = createRequire(join(ownCheckout, 'build/interop/node/'))('etcd3') as Etcd3Package;
  const client = new Etcd3({ hosts: endpoint });
  return {
    put: (key, text) => client.put(key).value(text).exec(),
    get: (key) => client.get(key).string(),
    close: () => client.close(),
  };
}

async function clerkOf(checkout: string, endpoint: string): Promise<Client> {
  const url = pathToFileURL(resolve(checkout, 'build/src/client/index.js'));
  const other = (await import(url.href)) as { Clerk: typeof Clerk };
  return new other.Clerk({ endpoints: [endpoint] });
}

/** Only a clerk would move to the leader by itself. */
async function leaderAmong(ports: readonly number[]): Promise<string> {
  for (const port of ports) {
    const metrics = await fetch(`http://127.0.0.1:${port}/metrics`);
    if (/^etcd_server_is_leader 1$/m.test(await metrics.text())) return `127.0.0.1:${port}`;
  }
  throw new Error('the cluster has no leader');
}

async function runSlice(client: Client, method: Method, callers: number): Promise<Slice> {
  const startMs = performance.now();
  const startUsage = process.cpuUsage();
  let calls = 0;
  const callRepeatedly = async (key: string): Promise<void> => {
    do {
      await (method === 'put' ? client.put(key, value) : client.get(key));
      calls += 1;
    } while (performance.now() < startMs + sliceMs);
  };
  await Promise.all(Array.from({ length: callers }, (_, index) => callRepeatedly(`key-${index}`)));
  const { user, system } = process.cpuUsage(startUsage);
  return {
    perSecond: (1000 * calls) / (performance.now() - startMs),
    cpuMicroseconds: (user + system) / calls,
  };
}

/** Each round gives every client one slice, and ratios are taken within a round, so that drift of the machine cancels out. */
async function compare(
  clients: ReadonlyMap<string, Client>,
  method: Method,
  callers: number,
  rounds: number,
): Promise<void> {
  const runs = [...clients].map(([name, client]) => ({ name, client, slices: new Array<Slice>() }));
  for (let round = -warmUpRounds; round < rounds; round += 1) {
    for (const { client, slices } of round % 2 === 0 ? runs : runs.toReversed()) {
      const slice = await runSlice(client, method, callers);
      if (round >= 0) slices.push(slice);
    }
  }
  console.log(`${method}, ${callers === 1 ? 'sequential' : `${callers} concurrent`}`);
  const own = runs[0]?.slices ?? [];
  for (const { name, slices } of runs) {
    const rate = median(slices.map(({ perSecond }) => perSecond)).toFixed(0);
    const cpu = median(slices.map(({ cpuMicroseconds }) => cpuMicroseconds)).toFixed(0);
    const ratio = summarize(slices.map(({ perSecond }, round) => (own[round]?.perSecond ?? NaN) / perSecond));
    const comparison = `Clerk / ${name}: ${ratio.median.toFixed(2)} (${ratio.lowest.toFixed(2)} to ${ratio.highest.toFixed(2)})`;
    console.log(
      `  ${name.padEnd(8)} ${rate.padStart(7)}/s ${cpu.padStart(5)} µs of CPU  ${slices === own ? '' : comparison}`,
    );
  }
}

const { values: flags } = parseArgs({
  options: {
    baseline: { type: 'string' },
    etcd: { type: 'boolean' },
    rounds: { type: 'string', default: '12' },
  },
});
const rounds = Number(flags.rounds);
if (!Number.isInteger(rounds) || rounds < 1) throw new RangeError('--rounds must be a whole number from 1');

const workspace = new Workspace(tmpdir());
process.on('exit', () => workspace.close());
const system = flags.etcd === true ? etcd(workspace, goProgram('etcd')) : synod(workspace);
const { ports } = await system.start(join(workspace.directory, 'cluster'));
const leader = await leaderAmong(ports);
const clients = new Map<string, Client>([
  ['Clerk', new Clerk({ endpoints: [leader] })],
  ['etcd3', etcd3(leader)],
]);
if (flags.baseline !== undefined) clients.set('baseline', await clerkOf(flags.baseline, leader));
for (const callers of [1, 64])
  for (const method of ['put', 'get'] as const) await compare(clients, method, callers, rounds);
for (const client of clients.values()) await client.close();
workspace.close();
