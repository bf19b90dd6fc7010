import { expect } from 'chai';
import type { Random } from '../../../../src/runtime/random.js';
import { heads, ownStream } from '../random-choices.js';
import { repetitions, scenario, timeoutMs } from '../report.js';
import { KvomnipaxosCluster } from './kv-cluster.js';

/** The numbers that the lab reports for a test. */
interface LabResult {
  readonly seconds: number;
  readonly peers: number;
  readonly rpcs: number;
  readonly operations: number;
}

const line = (seconds: number, peers: number, rpcs: number, operations: number): LabResult => ({
  seconds,
  peers,
  rpcs,
  operations,
});

/** Test titles of the lab with its reported numbers. */
const labResults = {
  'Basic Test One Client': line(1.8, 3, 2826, 306),
  'Basic Test Many Client': line(13.4, 3, 8767, 918),
  'Unreliable Test Network': line(1.8, 3, 215, 15),
  'Basic Fig 5A One Client': line(35.3, 5, 27362, 918),
  'Basic Fig 5A Many Client': line(6.7, 5, 6330, 216),
  'Basic Fig 5B One Client': line(20.2, 5, 16820, 678),
  'Basic Fig 5B Many Client': line(6.8, 5, 5386, 216),
  'Basic Fig 5C One Client': line(11.9, 3, 6570, 678),
  'Basic Fig 5C Many Client': line(5.0, 3, 2164, 216),
  'Basic Persist One Client': line(3.8, 5, 5450, 192),
  'Basic Persist Many Client': line(15.5, 5, 16924, 576),
} as const;

export type RowTitle = keyof typeof labResults;

export const suite = 'omnipaxos';
const labIterations = 3;
const iterations = repetitions(labIterations);

/** The cluster and settings of one test run. */
export interface Row {
  readonly cluster: KvomnipaxosCluster;
  readonly clientCount: number;
  readonly random: Random;
}

export interface RowOptions {
  readonly clientCount: number;
  /** Default false. */
  readonly disk?: boolean;
  /** How many clusters run the test in sequence, where results vary by chance. Default 1. */
  readonly samples?: number;
  /** Operations of each cluster. Default: those of the lab, or a third of them in the short form of `workload`. */
  readonly operations?: number;
}

/**
 * Declares one test of the lab's key/value suite. Performs as many operations as the lab, prints the lab's numbers
 * above its own, and needs fewer RPCs per operation on average. Heartbeats are not counted, because their number depends on
 * the speed of the machine; test/sim/timing/ counts them.
 */
export function row(title: RowTitle, options: RowOptions, body: (row: Row) => Promise<void>): void {
  const labResult = labResults[title];
  const {
    clientCount,
    samples = 1,
    operations = (labResult.operations * iterations) / labIterations,
    ...clusterOptions
  } = options;
  scenario(suite, title, timeoutMs, async ({ random, observe }) => {
    let rpcs = 0;
    const lateSamples: boolean[] = [];
    for (let sample = 0; sample < samples; sample += 1) {
      await KvomnipaxosCluster.with(
        { serverCount: labResult.peers, random, ...clusterOptions },
        async (cluster) => {
          // Only the first sample is printed.
          if (sample === 0) observe(cluster);
          const before = cluster.operationRpcCount;
          await body({ cluster, clientCount, random });
          expect(cluster.operationCount, 'operations').to.equal(operations);
          rpcs += cluster.operationRpcCount - before;
          lateSamples.push(cluster.wasLate);
        },
      );
    }
    const perOperation = rpcs / (samples * operations);
    const labPerOperation = labResult.rpcs / labResult.operations;
    console.log(
      `  lab reference:      ${column(labResult.seconds.toFixed(1), 4)} ${column(labResult.peers, 2)} ${column(labResult.rpcs, 5)} ` +
        `${column(labResult.operations, 4)}: ${labPerOperation.toFixed(1)} RPCs an operation, ` +
        `here ${perOperation.toFixed(1)}${samples === 1 ? '' : ` averaged over ${samples}`}`,
    );
    // Elections and retries that the machine has caused cost any number of RPCs.
    if (lateSamples.includes(true)) console.log('  heartbeats were late');
    else expect(perOperation, 'RPCs an operation').to.be.below(labPerOperation);
  });
}

const column = (value: number | string, width: number): string => String(value).padStart(width);

const marker = (client: number, count: number): string => `x ${client} ${count} y`;

/**
 * The workload of the suite. Clients with new clerks write and read their own keys and check each step; then one clerk
 * reads every key. Per client: one Put, then `steps` times an Append or a Get, each followed by a Get, and a final Get.
 * Runs three times, or once in the short form.
 */
export async function workload({ cluster, clientCount, random }: Row, steps: number): Promise<void> {
  const clients = Array.from({ length: clientCount }, (_, client) => client);
  await cluster.withFreshClerk(random, async (shared) => {
    for (let iteration = 0; iteration < iterations; iteration += 1) {
      const counts = await Promise.all(
        clients.map((client) => oneClient(cluster, client, steps, ownStream(random))),
      );
      for (const [client, count] of counts.entries()) {
        const markers = Array.from({ length: count }, (_, index) => marker(client, index));
        expect(await shared.get(String(client)), `key ${client}, all once and in order`).to.equal(
          markers.join(''),
        );
      }
    }
  });
}

/** Returns the number of markers appended. */
function oneClient(
  cluster: KvomnipaxosCluster,
  client: number,
  steps: number,
  random: Random,
): Promise<number> {
  const key = String(client);
  return cluster.withFreshClerk(random, async (clerk) => {
    let count = 0;
    let held = '';
    const check = async () => expect(await clerk.get(key), `key ${key}`).to.equal(held);
    await clerk.put(key, held);
    for (let step = 0; step < steps; step += 1) {
      if (heads(random)) {
        await clerk.append(key, marker(client, count));
        held += marker(client, count);
        count += 1;
      } else {
        await check();
      }
      await check();
    }
    return count;
  });
}
