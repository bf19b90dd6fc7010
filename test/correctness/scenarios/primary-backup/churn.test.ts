import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clerk } from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { putHashLink } from '../chain-form.js';
import { expectValue } from '../key-value-cluster.js';
import { ownStream, randomNumeral } from '../random-choices.js';
import { scenario, timeoutMs } from '../report.js';
import { expectAllTags, tag } from '../tags.js';
import { eventually } from '../wait-until.js';
import { PrimaryBackupCluster } from './cluster.js';

const suite = 'primary-backup';
const serverCount = 3;
const clientCount = 2;
const keysPerClient = 10;
const kills = isExhaustive ? 20 : 3;
/** Number of client calls before each kill and each restart. */
const callsBetween = isExhaustive ? 60 : 10;
const pauseMs = 10;

interface Client {
  readonly number: number;
  readonly clerk: Clerk;
  readonly random: Random;
  readonly goesOn: () => boolean;
}

/** Repeatedly kills a server and restarts it without state: first the primary, then the backup, then any. */
async function killAndRestart(cluster: PrimaryBackupCluster, random: Random): Promise<void> {
  const untilProgress = async () => {
    await cluster.untilRedundant();
    const goal = cluster.operationCount + callsBetween;
    await eventually('the clients make progress', () => cluster.operationCount >= goal);
  };
  for (let kill = 0; kill < kills; kill += 1) {
    await untilProgress();
    expect(cluster.unavailableReason, 'status before the next server is killed').to.equal('');
    const { primary, backup } = cluster.view;
    const server = [primary, backup][kill] ?? random.below(serverCount);
    cluster.kill(server);
    await untilProgress();
    await cluster.startServer(server);
    await cluster.untilHeard(server);
  }
}

/** Runs the clients while servers fail and restart. */
async function throughFailures<Outcome>(
  cluster: PrimaryBackupCluster,
  random: Random,
  unreliable: boolean,
  client: (client: Client) => Promise<Outcome>,
): Promise<Outcome[]> {
  for (const server of cluster.servers) await cluster.startServer(server);
  await cluster.untilSettled();
  await cluster.withClerk(async (clerk) => {
    await clerk.put('k', '');
  });
  for (const server of cluster.servers) cluster.setUnreliable(server, unreliable);
  let isChurning = true;
  const goesOn = () => isChurning;
  const failures = killAndRestart(cluster, ownStream(random)).finally(() => (isChurning = false));
  const clients = Promise.all(
    Array.from({ length: clientCount }, (_, number) =>
      cluster.withClerk((clerk) => client({ number, clerk, random: ownStream(random), goesOn })),
    ),
  );
  // A failed client ends the test at once.
  await Promise.race([failures, clients.then(() => failures)]);
  const outcomes = await clients;
  await cluster.withClerk(async (clerk) => {
    await clerk.put('aaa', 'bbb');
    await expectValue(clerk, 'aaa', 'bbb');
  });
  await cluster.expectAgreement();
  return outcomes;
}

/** A random key that no other client uses. */
const ownKey = (number: number, random: Random): string => `${number} ${random.below(keysPerClient)}`;

async function putsAndGets({ number, clerk, random, goesOn }: Client): Promise<void> {
  const held = new Map<string, string>();
  while (goesOn()) {
    const key = ownKey(number, random);
    const wanted = held.get(key);
    if (wanted !== undefined) await expectValue(clerk, key, wanted);
    const value = randomNumeral(random);
    await clerk.put(key, value);
    held.set(key, value);
    await sleep(pauseMs);
  }
}

/** Each value depends on all earlier ones, so a lost or repeated write changes all later values. */
async function hashChain({ number, clerk, random, goesOn }: Client): Promise<void> {
  const held = new Map<string, string>();
  while (goesOn()) {
    const key = ownKey(number, random);
    const link = await putHashLink.write(clerk, key, held.get(key) ?? '', randomNumeral(random));
    await expectValue(clerk, key, link);
    held.set(key, link);
    await sleep(pauseMs);
  }
}

/** Appends tags to the shared key and returns their number. */
async function tags({ number, clerk, goesOn }: Client): Promise<number> {
  let count = 0;
  while (goesOn()) {
    await clerk.append('k', tag(number, count));
    count += 1;
    await sleep(pauseMs);
  }
  return count;
}

describe('primary-backup', () => {
  const churn = (title: string, body: (cluster: PrimaryBackupCluster, random: Random) => Promise<unknown>) =>
    scenario(suite, title, timeoutMs, ({ random, observe }) =>
      PrimaryBackupCluster.with({ serverCount, random }, async (cluster) => {
        await body(observe(cluster), random);
      }),
    );

  churn('Repeated failures/restarts', (cluster, random) =>
    throughFailures(cluster, random, false, putsAndGets),
  );

  churn('Repeated failures/restarts; unreliable', (cluster, random) =>
    throughFailures(cluster, random, true, hashChain),
  );

  churn(
    'Repeated failures/restarts with concurrent updates to same key; unreliable',
    async (cluster, random) => {
      const counts = await throughFailures(cluster, random, true, tags);
      await cluster.withClerk(async (clerk) => expectAllTags(await clerk.get('k'), counts));
    },
  );
});
