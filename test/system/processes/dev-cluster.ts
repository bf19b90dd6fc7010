import { readFileSync } from 'node:fs';
import { freePorts } from '../../support/free-ports.js';
import { RunningCommand } from './command.js';

/** A `replica` line of `dev`. */
export interface PrintedReplica {
  readonly id: number;
  readonly pid: number;
  readonly address: string;
}

/** Parses all `replica` lines of `dev`. */
export const replicasIn = (stdout: string): PrintedReplica[] =>
  [...stdout.matchAll(/^replica (\d+) pid (\d+) (\S+)$/gm)].map(([, id, pid, address]) => ({
    id: Number(id),
    pid: Number(pid),
    address: address!,
  }));

/** A running `synod dev` that has printed its `ready` line. */
export interface DevCluster {
  readonly dev: RunningCommand;
  readonly ports: readonly number[];
  readonly addresses: readonly string[];
  readonly replicas: readonly PrintedReplica[];
}

const storageFlags = (dataDirectory: string | undefined): string[] =>
  dataDirectory === undefined ? ['--in-memory'] : ['--data-dir', dataDirectory];

/** Returns the command line of `dev` for consecutive ports. */
export const devFlags = (ports: readonly number[], dataDirectory?: string): string[] => [
  ...['dev', '--port', String(ports[0]), '--replicas', String(ports.length)],
  ...storageFlags(dataDirectory),
];

/** Starts `dev` on consecutive ports, and waits until it is ready. */
export async function devCluster(
  ports: readonly number[],
  dataDirectory?: string,
  flags: readonly string[] = [],
): Promise<DevCluster> {
  const dev = new RunningCommand([...devFlags(ports, dataDirectory), ...flags]);
  await dev.printed('stdout', /^ready: .*\n/m);
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  return { dev, ports, addresses, replicas: replicasIn(dev.stdout) };
}

export const freeDevCluster = async (replicaCount = 3): Promise<DevCluster> =>
  devCluster(await freePorts(replicaCount));

/** Whether a process is running. A zombie is not. */
export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    // The process can also exit between the signal and the read.
    return process.platform !== 'linux' || !/\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}
