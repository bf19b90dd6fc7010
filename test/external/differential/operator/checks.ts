// Compares what the running members report and serve with the model.

import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { range } from '../../../api/etcd/etcd-client.js';
import type { EtcdMachine, EtcdMachines } from '../../../support/etcd-machine.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import type { Model } from './model.js';

const pollMs = 100;

/** Repeats `check` until it passes, for as long as the process of `machine` runs. */
export async function eventually<Result>(
  machine: EtcdMachine | undefined,
  check: () => Promise<Result> | Result,
): Promise<Result> {
  const deadlineMs = performance.now() + hangLimitMs;
  for (;;) {
    if (machine?.process.exit !== undefined)
      throw new Error(`${machine.name} of ${machine.product} has exited with ${machine.process.exit}`);
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
    }
    await sleep(pollMs);
  }
}

async function checkList(machine: EtcdMachine, machines: EtcdMachines, model: Model): Promise<void> {
  const expected = model.members.map((member) => {
    const { name, peerUrl, clientUrl } = machines[member.index]!;
    const isLearner = !model.voters(machine.product).includes(member);
    return [peerUrl, isLearner, ...(member.hasStarted ? [name, clientUrl] : [''])].join(' ');
  });
  const listed = (await machine.members()).map(({ peerURLs, isLearner, name, clientURLs }) =>
    [...peerURLs, isLearner, name, ...clientURLs].join(' '),
  );
  expect(listed.sort(), `${machine.name} of ${machine.product} lists ${listed.join(', ')}`).to.deep.equal(
    expected,
  );
}

/** The alerts rely on these metrics. */
async function checkMetrics(machine: EtcdMachine, model: Model): Promise<void> {
  const voters = model.voters('synod');
  const metrics = await machine.metrics('synod_voters', 'synod_voters_in_contact', 'synod_voters_settled');
  expect(metrics, `voters at ${machine.name}`).to.deep.equal([
    voters.length,
    voters.filter(({ isRunning }) => isRunning).length,
    1,
  ]);
}

async function checkKeys(
  machine: EtcdMachine,
  keys: readonly string[],
  serializable: boolean,
): Promise<void> {
  const { kvs } = await eventually(machine, () =>
    machine.call((client) => client.range(range('\0', '\0', { serializable }))),
  );
  expect(
    kvs.map(({ key }) => key.toString()),
    `keys at ${machine.name} of ${machine.product}`,
  ).to.have.members(keys);
}

/** Health and lists may take time to follow an action. A linearizable read must never lack an acknowledged key. */
export async function checkMember(
  machines: EtcdMachines,
  index: number,
  model: Model,
  keys: readonly string[],
): Promise<void> {
  const machine = machines[index]!;
  const hasMajority = model.hasMajority(machine.product);
  if (machine.product === 'etcd') {
    if (!hasMajority) return;
    // A learner of etcd serves nothing else.
    if (model.machines[index]!.role === 'learner')
      return eventually(machine, () => checkKeys(machine, keys, true));
    await eventually(machine, async () => {
      const { leader } = await machine.call((client) => client.status({}));
      const { name } = (await machine.members()).find(({ ID }) => ID === leader) ?? {};
      expect(name, 'leader of etcd').to.be.oneOf(model.running.map((member) => machines[member.index]!.name));
    });
  }
  await eventually(machine, async () =>
    expect(await machine.isHealthy(), `health of ${machine.name} of ${machine.product}`).to.equal(
      hasMajority,
    ),
  );
  if (!hasMajority) return;
  await checkKeys(machine, keys, false);
  await eventually(machine, () => checkList(machine, machines, model));
  if (machine.product === 'etcd') return;
  await machine.logs('member-published');
  await eventually(machine, () => checkMetrics(machine, model));
}
