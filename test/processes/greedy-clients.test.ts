import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { GetRequest } from '../../gen/synod/kv/v1/kv.js';
import { frameType, setting } from '../../src/grpc-server/frames.js';
import { Clerk } from '../../src/index.js';
import { frame, preface, settings, uint32, unaryRequest } from '../grpc-server/frame-client.js';
import { freePorts } from '../support/free-ports.js';
import { until } from '../support/until.js';
import { commandPath } from './command.js';
import { devFlags, replicasIn } from './dev-cluster.js';
import { temporaryDirectory } from './temporary-directory.js';

const descriptorLimit = 600;
const idleConnections = 2000;
const callsUnderWay = 10_000;
const attackMs = 10_000;
/** The 99th percentile of 100 calls would be the longest one. */
const minimumCalls = 400;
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

/** Calls again and again. Returns the time of each call. */
async function wellBehaved(clerk: Clerk, durationMs: number): Promise<number[]> {
  const times: number[] = [];
  const endMs = performance.now() + durationMs;
  for (let index = 0; index < minimumCalls || performance.now() < endMs; index += 1) {
    const startMs = performance.now();
    if (index % 2 === 0) await clerk.put('mine', String(index), { timeoutMs: 5000 });
    else expect(await clerk.get('mine', { timeoutMs: 5000 })).to.equal(String(index - 1));
    times.push(performance.now() - startMs);
    await sleep(5);
  }
  return times.sort((one, other) => one - other);
}

describe('A cluster with clients that use up all they can', () => {
  it('serves a well-behaved client in time, and releases the memory', async () => {
    const directory = await temporaryDirectory();
    const ports = await freePorts(3);
    const endpoints = ports.map((port) => `127.0.0.1:${port}`);
    const dev = startCluster(ports, directory.path);
    let stdout = '';
    dev.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString()));
    const sockets: Socket[] = [];
    const clerk = new Clerk({ endpoints });
    try {
      await until('the cluster is ready', 30_000, () => stdout.includes('ready: ') || undefined);
      const pids = replicasIn(stdout).map(({ pid }) => pid);
      await clerk.put('large', 'x'.repeat(mebibyte));
      const manyCalls = (count: number) =>
        spawn(process.execPath, [
          fileURLToPath(new URL('many-calls.js', import.meta.url)),
          String(count),
          ...endpoints,
        ]);
      const end = async (load: ReturnType<typeof manyCalls>): Promise<number> => {
        load.stdin.end();
        return Number(await text(load.stdout));
      };
      // Any load makes the heaps of Node.js grow.
      const warmUp = manyCalls(1000);
      await sleep(4000);
      await end(warmUp);
      const beforeMiB = residentMiB(pids);

      for (const port of ports) {
        for (let index = 0; index < idleConnections / ports.length; index += 1)
          sockets.push(connectWithoutReading(port));
        // The address for the other replicas.
        for (let index = 0; index < 200; index += 1) sockets.push(connectWithoutReading(port + 100));
        sockets.push(askWithoutReading(port));
      }
      const load = manyCalls(callsUnderWay);
      await sleep(1000);
      const newcomer = new Clerk({ endpoints });
      const times = await wellBehaved(newcomer, attackMs);
      await newcomer.close();
      const duringMiB = residentMiB(pids);
      const answered = await end(load);
      for (const socket of sockets) socket.destroy();

      const p99 = times[Math.floor(times.length * 0.99)] ?? Infinity;
      console.log(
        `    ${times.length} calls, p99 ${Math.round(p99)} ms, longest ${Math.round(times.at(-1) ?? 0)} ms; ` +
          `${answered} of the others; ${Math.round(beforeMiB)} MiB before, ${Math.round(duringMiB)} MiB meanwhile`,
      );
      expect(p99).to.be.lessThan(1000);
      await until('the memory is released', 30_000, async () => {
        for (const pid of pids) process.kill(pid, 'SIGUSR2');
        await sleep(1000);
        return residentMiB(pids) <= 1.5 * beforeMiB || undefined;
      });
      console.log(`    ${Math.round(residentMiB(pids))} MiB afterwards`);
      expect(replicasIn(stdout).map(({ pid }) => pid)).to.deep.equal(pids);
    } finally {
      for (const socket of sockets) socket.destroy();
      await clerk.close();
      const exited = once(dev, 'exit');
      dev.kill('SIGTERM');
      const force = setTimeout(() => dev.kill('SIGKILL'), 5000);
      const [exitCode] = (await exited) as [number | null];
      clearTimeout(force);
      expect(exitCode).to.equal(0);
      await directory.remove();
    }
  });
});
