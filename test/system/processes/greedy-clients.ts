import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { GetRequest } from '../../../gen/synod/kv/v1/kv.js';
import { frameType, setting } from '../../../src/grpc-server/frames.js';
import { Clerk } from '../../../src/index.js';
import { frame, preface, settings, uint32, unaryRequest } from '../../grpc-server/frame-client.js';
import { freePorts } from '../../support/free-ports.js';
import { TestProcess } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { commandPath } from './command.js';
import { devFlags, replicasIn } from './dev-cluster.js';
import { temporaryDirectory } from './temporary-directory.js';

const descriptorLimit = 600;
const idleConnections = 2000;
const callsUnderWay = 10_000;
const warmUpCalls = 20_000;
const mebibyte = 1024 * 1024;
const maxWindow = 2 ** 31 - 1;

/** `dev` with few descriptors, and a reader of its log that has stopped: the pipe is full before the first line. */
function startCluster(ports: readonly number[], directory: string) {
  const script = `ulimit -n ${descriptorLimit}; timeout 0.5 cat /dev/zero >&2; exec "$@"`;
  const command = [process.execPath, commandPath, ...devFlags(ports, directory)];
  const env = {
    ...process.env,
    NODE_OPTIONS: `--import=${new URL('collect-garbage.js', import.meta.url).href}`,
  };
  return spawn('sh', ['-c', script, 'sh', ...command], { env, stdio: ['ignore', 'pipe', 'pipe'] });
}

const residentMiB = (pids: readonly number[]): number =>
  execFileSync('ps', ['-o', 'rss=', '-p', pids.join()], { encoding: 'utf8' })
    .trim()
    .split('\n')
    .reduce((sum, kibibytes) => sum + Number(kibibytes) / 1024, 0);

/** Opens a connection of HTTP/2 with large windows, and reads nothing. */
function connectWithoutReading(port: number): Socket {
  const socket = connect(port, '127.0.0.1').on('error', () => undefined);
  const window = frame(frameType.windowUpdate, 0, 0, uint32(maxWindow - 65_535));
  socket.write(Buffer.concat([preface, settings(setting.initialWindowSize, maxWindow), window]));
  return socket.pause();
}

/** Asks for a value of 1 MiB a thousand times. */
function askWithoutReading(port: number): Socket {
  const socket = connectWithoutReading(port);
  const message = GetRequest.encode({ key: 'large' }).finish();
  for (let index = 0; index < 1000; index += 1)
    socket.write(unaryRequest(2 * index + 1, '/synod.kv.v1.KVService/Get', message));
  return socket;
}

/** A process that keeps calls in progress. */
class ManyCalls extends TestProcess {
  constructor(count: number, endpoints: readonly string[]) {
    const program = fileURLToPath(new URL('many-calls.js', import.meta.url));
    super([process.execPath, program, String(count), ...endpoints]);
  }

  untilResponses(count: number): Promise<void> {
    return this.until(`${count} responses`, () => Number(this.stdout.split('\n').at(-2)) >= count);
  }
}

/** Alternates puts and gets on a new connection, and checks the responses. Returns the duration of each call. */
async function wellBehaved(endpoints: readonly string[], callCount: number): Promise<number[]> {
  const clerk = new Clerk({ endpoints, timeoutMs: hangLimitMs });
  const durationsMs: number[] = [];
  try {
    for (let index = 0; index < callCount; index += 1) {
      const startMs = performance.now();
      if (index % 2 === 0) await clerk.put('mine', String(index));
      else expect(await clerk.get('mine')).to.equal(String(index - 1));
      durationsMs.push(performance.now() - startMs);
      await sleep(5);
    }
  } finally {
    await clerk.close();
  }
  return durationsMs;
}

/** Uses up connections, memory and time of a cluster while `work` runs. */
async function greedily<Result>(ports: readonly number[], work: () => Promise<Result>): Promise<Result> {
  const sockets: Socket[] = [];
  for (const port of ports) {
    for (let index = 0; index < idleConnections / ports.length; index += 1)
      sockets.push(connectWithoutReading(port));
    // The address for the other replicas.
    for (let index = 0; index < 200; index += 1) sockets.push(connectWithoutReading(port + 100));
    sockets.push(askWithoutReading(port));
  }
  const load = new ManyCalls(callsUnderWay, endpointsAt(ports));
  try {
    await load.untilResponses(1000);
    return await work();
  } finally {
    await load.stop();
    for (const socket of sockets) socket.destroy();
  }
}

const endpointsAt = (ports: readonly number[]): string[] => ports.map((port) => `127.0.0.1:${port}`);

/** Stores the large value. Any load makes the heaps of Node.js grow, so memory is compared with that after an ordinary one. */
async function warmUp(endpoints: readonly string[]): Promise<void> {
  const clerk = new Clerk({ endpoints, timeoutMs: hangLimitMs });
  await clerk.put('large', 'x'.repeat(mebibyte)).finally(() => clerk.close());
  const load = new ManyCalls(1000, endpoints);
  await load.untilResponses(warmUpCalls).finally(() => load.stop());
}

/**
 * Makes calls beside greedy clients of a new cluster, and returns their durations.
 * @throws Error if a call fails, a replica exits, or the replicas do not release their memory afterwards
 */
export async function callBesideGreedyClients(callCount: number): Promise<number[]> {
  const directory = await temporaryDirectory();
  const ports = await freePorts(3);
  const dev = startCluster(ports, directory.path);
  const exited = once(dev, 'exit');
  let stdout = '';
  dev.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString()));
  try {
    await until('the cluster is ready', hangLimitMs, () => stdout.includes('ready: ') || undefined);
    const pids = replicasIn(stdout).map(({ pid }) => pid);
    await warmUp(endpointsAt(ports));
    const limitMiB = 1.5 * residentMiB(pids);
    const durationsMs = await greedily(ports, () => wellBehaved(endpointsAt(ports), callCount));
    await until(`the replicas use at most ${Math.round(limitMiB)} MiB`, hangLimitMs, async () => {
      for (const pid of pids) process.kill(pid, 'SIGUSR2');
      await sleep(1000);
      return residentMiB(pids) <= limitMiB || undefined;
    });
    expect(replicasIn(stdout).map(({ pid }) => pid)).to.deep.equal(pids);
    dev.kill('SIGTERM');
    await until('dev has exited', hangLimitMs, () => dev.exitCode ?? dev.signalCode ?? undefined);
    expect(dev.exitCode).to.equal(0);
    return durationsMs;
  } finally {
    dev.kill('SIGKILL');
    await exited;
    await directory.remove();
  }
}
