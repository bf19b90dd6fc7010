import { execFile } from 'node:child_process';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { commandPath } from '../system/processes/command.js';
import { freePorts } from './free-ports.js';
import { TestProcess } from './process.js';
import { hangLimitMs } from './run-settings.js';
import { until } from './until.js';

export type Product = 'etcd' | 'synod';

/** The command line of one of etcd's programs, or of its replacement. */
export const programOf = (product: Product, name: 'etcd' | 'etcdutl'): string[] =>
  product === 'etcd' ? [resolve('build/interop/etcd', name)] : [process.execPath, commandPath, name];

/** Returns the output. Rejects if the program fails. */
export const runProgram = async (
  [program, ...words]: readonly string[],
  env = process.env,
): Promise<string> => (await promisify(execFile)(program!, words, { env, maxBuffer: 2 ** 28 })).stdout;

/** A cluster of etcd or of Synod, from the same flags. */
export async function etcdMembers(
  product: Product,
  parent: string,
  count: number,
  flags: readonly string[] = [],
  {
    program = programOf(product, 'etcd'),
    hasTls = false,
    restorer = programOf(product, 'etcdutl'),
    flagsOf = () => [],
  }: {
    program?: readonly string[];
    hasTls?: boolean;
    restorer?: readonly string[];
    flagsOf?: (index: number) => readonly string[];
  } = {},
) {
  const all = (await freePorts((hasTls ? 3 : 2) * count)).map((port) => `127.0.0.1:${port}`);
  /** Second client addresses, for which the flags name the certificates. */
  const tlsAddresses = all.splice(2 * count);
  const [addresses, peers] = [all.slice(0, count), all.slice(count).map((address) => `http://${address}`)];
  const indexes = [...addresses.keys()];
  const daemons: TestProcess[] = [];
  const directoryOf = (index: number) => join(parent, `m${index}`);
  const identity = (index: number) => [
    ...[
      '--name',
      `m${index}`,
      '--data-dir',
      directoryOf(index),
      '--initial-advertise-peer-urls',
      peers[index]!,
    ],
    ...['--initial-cluster', peers.map((url, other) => `m${other}=${url}`).join()],
  ];
  const page = async (index: number, path: string) =>
    (await fetch(`http://${addresses[index]}${path}`)).text();
  /** Does not wait for the member's health, which an alarm denies. */
  const launch = (index: number) => {
    const tlsUrl = hasTls ? `,https://${tlsAddresses[index]}` : '';
    const urls = ['listen', 'advertise'].map(
      (use) => `--${use}-client-urls=http://${addresses[index]}${tlsUrl}`,
    );
    const daemon = new TestProcess([
      ...program,
      ...identity(index),
      ...urls,
      `--listen-peer-urls=${peers[index]}`,
      ...flags,
      ...flagsOf(index),
    ]);
    daemons[index] = daemon;
    return daemon;
  };
  const startOne = (index: number) =>
    launch(index).until(`${product} serves`, async () => (await page(index, '/health')).includes('"true"'));
  return {
    addresses,
    tlsAddresses,
    peers,
    daemons,
    directoryOf,
    page,
    launch,
    address: addresses[0]!,
    start: (started = indexes) => Promise.all(started.map(startOne)),
    stop: (signal?: NodeJS.Signals) => Promise.all(daemons.map((daemon) => daemon.stop(signal))),
    restore: (file: string, ...more: string[]) =>
      Promise.all(
        indexes.map((index) =>
          runProgram([...restorer, 'snapshot', 'restore', file, ...identity(index), ...more]),
        ),
      ),
    leader: () =>
      until('a member leads', hangLimitMs, async () => {
        const pages = await Promise.all(indexes.map((index) => page(index, '/metrics').catch(() => '')));
        return indexes.find((index) => /^etcd_server_is_leader 1$/m.test(pages[index]!));
      }),
  };
}

export type EtcdMembers = Awaited<ReturnType<typeof etcdMembers>>;
