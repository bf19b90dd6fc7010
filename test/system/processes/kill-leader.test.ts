import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { earlyExitLimit, earlyExitMs } from '../../../src/cli/dev/supervisor.js';
import { Clerk } from '../../../src/index.js';
import { freePorts } from '../../support/free-ports.js';
import { chainedHash } from '../../support/reference-fnv.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs, isExhaustive } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands } from './command.js';
import { devCluster, isRunning, replicasIn, type DevCluster } from './dev-cluster.js';
import { temporaryDirectory } from './temporary-directory.js';

const clerkCount = 16;
/** Load before each kill, and after the last restart. */
const callsBetweenKills = 500;

const readKills = (text: string | undefined): number => {
  if (text === undefined || text === '') return isExhaustive ? 2 : 1;
  const kills = Number(text);
  if (!Number.isInteger(kills) || kills < 1) {
    throw new RangeError(`SYNOD_ROUNDS is "${text}": expected a whole number from 1`);
  }
  return kills;
};

const kills = readKills(process.env['SYNOD_ROUNDS']);

/** The fields of `synod status --json` that the test uses. */
interface Status {
  readonly id: number;
  readonly reachable: boolean;
  readonly serving?: boolean;
  readonly leader?: { readonly id: number | null; readonly ballot: string; readonly phase: string } | null;
}

async function statusOf({ addresses }: DevCluster): Promise<readonly Status[]> {
  const { exitCode, stdout, stderr } = await runClient([
    'status',
    '--json',
    '--endpoints',
    addresses.join(','),
  ]);
  // An election gives the code 2, but no error.
  if (stderr !== '') throw new Error(`synod status exited with ${exitCode}: ${stderr}`);
  return (JSON.parse(stdout) as { readonly replicas: readonly Status[] }).replicas;
}

/** Waits until all replicas serve under one leader, and returns its id. */
const settledLeader = (cluster: DevCluster): Promise<number> =>
  until('all replicas serve under one leader', hangLimitMs, async () => {
    const statuses = await statusOf(cluster);
    const named = new Set(statuses.map(({ leader }) => leader?.id));
    const [id] = named;
    const isSettled = named.size === 1 && statuses.every(({ serving }) => serving === true);
    return isSettled && typeof id === 'number' ? id : undefined;
  });

/** The current pid of a replica, from the last `replica` line of `dev`. */
const pidOf = ({ dev }: DevCluster, id: number): number =>
  replicasIn(dev.stdout).findLast((replica) => replica.id === id)!.pid;

/** Counts the responses of all clients. */
class Answers {
  #count = 0;

  add(): void {
    this.#count += 1;
  }

  async more(count: number): Promise<void> {
    const target = this.#count + count;
    await until(`${count} responses`, hangLimitMs, () => this.#count >= target || undefined);
  }
}

/** Alternates PutHash on one key and Append on another, and checks every response, until `goesOn` returns false. */
async function write(
  index: number,
  endpoints: readonly string[],
  answers: Answers,
  goesOn: () => boolean,
): Promise<void> {
  const clerk = new Clerk({ endpoints });
  const [hashed, appended] = [`hashed ${index}`, `appended ${index}`];
  const limits = { timeoutMs: hangLimitMs };
  try {
    let [chain, text] = ['', ''];
    for (let call = 0; goesOn(); call += 1) {
      expect(await clerk.putHash(hashed, `value ${call}`, limits), hashed).to.equal(chain);
      chain = chainedHash(chain, `value ${call}`);
      answers.add();
      await clerk.append(appended, `x ${call} y`, limits);
      text += `x ${call} y`;
      answers.add();
    }
    expect(await clerk.get(hashed, limits), hashed).to.equal(chain);
    expect(await clerk.get(appended, limits), appended).to.equal(text);
  } finally {
    await clerk.close();
  }
}

/** Kills the leader, and waits until all replicas serve again. */
async function killLeader(
  cluster: DevCluster,
  answers: Answers,
  lastKillsMs: Map<number, number>,
): Promise<void> {
  const leader = await settledLeader(cluster);
  if (kills >= earlyExitLimit) {
    // Avoid early exits, after which `dev` stops to restart the replica.
    await sleep(Math.max(0, (lastKillsMs.get(leader) ?? -Infinity) + 2 * earlyExitMs - performance.now()));
  }
  await answers.more(callsBetweenKills);
  const pid = pidOf(cluster, leader);
  process.kill(pid, 'SIGKILL');
  lastKillsMs.set(leader, performance.now());
  await until(`replica ${leader} has exited`, hangLimitMs, () => !isRunning(pid) || undefined);
  await until(`replica ${leader} has restarted`, hangLimitMs, () =>
    pidOf(cluster, leader) === pid ? undefined : true,
  );
  await settledLeader(cluster);
}

describe('A cluster whose leader is killed under load', () => {
  afterEach(killCommands);

  it(`loses no request; kills: ${kills}`, async () => {
    const directory = await temporaryDirectory();
    try {
      const ports = await freePorts(3);
      const cluster = await devCluster(ports, directory.path, ['--engine', 'omnipaxos']);
      const answers = new Answers();
      let goesOn = true;
      const running = Promise.all(
        Array.from({ length: clerkCount }, (_, index) =>
          write(index, rotated(cluster.addresses, index), answers, () => goesOn),
        ),
      );
      const lastKillsMs = new Map<number, number>();
      const killing = (async () => {
        for (let kill = 0; kill < kills; kill += 1) await killLeader(cluster, answers, lastKillsMs);
        await answers.more(callsBetweenKills);
      })();
      await Promise.race([killing, running]).finally(() => (goesOn = false));
      await running;
    } finally {
      await killCommands();
      await directory.remove();
    }
  }).timeout((kills + 2) * hangLimitMs);
});

/** Starts each client at another endpoint. */
const rotated = (endpoints: readonly string[], index: number): string[] => {
  const first = index % endpoints.length;
  return [...endpoints.slice(first), ...endpoints.slice(0, first)];
};
