// Takes the actions of an operator on the processes of one product.

import { expect } from 'chai';
import { failure, type EtcdClient } from '../../../api/etcd/etcd-client.js';
import type { EtcdMachine, EtcdMachines } from '../../../support/etcd-machine.js';
import type { Product } from '../../../support/etcd-members.js';
import { eventually } from './checks.js';
import { indexesOf, type Action, type Change, type Mistake, type Model } from './model.js';

/** With its strict check, etcd would refuse every change for 5 s after each start. The model gives it no harmful removal. */
const etcdFlags = [
  '--strict-reconfig-check=false',
  '--heartbeat-interval=50',
  '--election-timeout=500',
  '--log-level=warn',
];

/** The refusals after which tools try again. */
const notYet =
  /in sync with leader|has not caught up|^UNAVAILABLE (not executed|there is no connection available)/;
const remedyForChange = /only promote a learner|replace replicas? .* (instead|first)|add another one first/;
const remedyForStart = /member add|member replace|to rejoin|--initial-cluster-state existing/;

export class Site {
  constructor(
    readonly product: Product,
    readonly machines: EtcdMachines,
    private readonly model: Model,
    readonly backupFile: string,
  ) {}

  /** The model is in the state before the action. Returns the text of a refusal that both products must share. */
  async take(action: Action): Promise<unknown> {
    switch (action.kind) {
      case 'found':
        this.#start(this.#at(action.all).map((machine, _, all) => machine.configure('new', all)));
        return undefined;
      case 'restore':
        return this.#restore(this.#at(action.all));
      case 'restart':
        await Promise.all(this.#at(action.all).map((machine) => machine.stop()));
        this.#start(this.#at(action.all));
        return undefined;
      case 'start':
        this.#start(this.#at([action.at]));
        return undefined;
      case 'join':
        this.#start([this.machines[action.at]!.configure('existing', this.#listWith(action.at))]);
        return undefined;
      case 'stop':
      case 'wipe':
        return this.machines[action.at]![action.kind]();
      case 'add':
      case 'add-learner':
      case 'promote':
      case 'remove':
        return this.#change(action.kind, action.at, action.refusedBy);
      default:
        return this.#startWrongly(action.kind, action.at);
    }
  }

  #at(indexes: readonly number[]): EtcdMachine[] {
    return this.machines.filter((_, index) => indexes.includes(index));
  }

  #listWith(index: number): EtcdMachine[] {
    return this.#at([...indexesOf(this.model.members), index]);
  }

  #start(machines: readonly EtcdMachine[]): void {
    for (const machine of machines) machine.start(...(this.product === 'etcd' ? etcdFlags : []));
  }

  async #restore(restored: readonly EtcdMachine[]): Promise<void> {
    // The other members of Synod keep running. Those of etcd would corrupt a cluster that has their id again.
    if (this.product === 'etcd') await Promise.all(this.machines.map((machine) => machine.stop()));
    const outputs = await Promise.all(restored.map((machine) => machine.restore(this.backupFile, restored)));
    if (this.product === 'synod' && restored.length > 1) expect(outputs[0]).to.include('all 3 members');
    this.#start(restored);
  }

  async #change(kind: Change, at: number, refusedBy: 'both' | 'synod' | undefined): Promise<unknown> {
    if (refusedBy === 'synod' && this.product === 'etcd') return undefined;
    const target = this.machines[at]!;
    const voter = this.model.running.find(({ role, index }) => role === 'voter' && index !== at);
    const called = this.machines[voter?.index ?? at]!;
    const { ID = 0n } =
      (await called.members()).find(({ peerURLs }) => peerURLs.includes(target.peerUrl)) ?? {};
    const request = (client: EtcdClient): Promise<unknown> => {
      if (kind === 'promote') return client.memberPromote({ ID });
      if (kind === 'remove') return client.memberRemove({ ID });
      return client.memberAdd({ peerURLs: [target.peerUrl], isLearner: kind === 'add-learner' });
    };
    const { isRunning } = this.model.machines[at]!;
    const staysBehind = kind === 'promote' && !isRunning;
    const outcome = await eventually(called, async () => {
      const text = await failure(called.call(request));
      if (!staysBehind) expect(text).not.to.match(notYet);
      // On a busy machine, a running voter can be silent for long enough.
      if (refusedBy === undefined) expect(text).not.to.include('is not responding');
      return text;
    });
    expect(outcome === 'no error', `${this.product}: ${outcome}`).to.equal(refusedBy === undefined);
    if (refusedBy === 'both') return outcome;
    if (refusedBy === 'synod') expect(outcome).to.match(remedyForChange);
    else if (kind === 'remove' && isRunning)
      await (this.product === 'synod' ? target.exits() : target.stop());
    return undefined;
  }

  async #startWrongly(kind: Mistake, at: number): Promise<void> {
    const { founders, machines } = this.model;
    const machine = this.machines[at]!;
    // After the other mistakes, etcd exits, panics or goes on, depending on what its leader remembers.
    if (this.product === 'etcd' && (kind !== 'start-unadded' || machines[at]!.role !== undefined)) return;
    if (kind === 'start-unadded') machine.configure('existing', this.#listWith(at));
    if (kind === 'start-as-new') machine.configure('new', this.#listWith(at));
    if (kind === 'start-as-founder') machine.configure('new', this.#at(founders));
    this.#start([machine]);
    // On loopback, a lone founder serves until the first call of a peer.
    const isAlone = kind === 'start-as-founder' && founders.length === 1;
    if (isAlone || kind === 'start-unadded') await machine.exits();
    else await this.#waitUntilRejected(machine);
    const { exit, stderr } = machine.process;
    expect(exit, 'exit code of a wrong start').not.to.equal(0);
    if (this.product === 'synod' && exit !== undefined) expect(stderr).to.match(remedyForStart);
    if (this.product === 'synod' && !isAlone) expect(stderr).not.to.include('serving clients');
    await (kind === 'start-removed' ? machine.stop() : machine.wipe());
  }

  /** A member exits only if most of the peers that it knows reject it. Otherwise it must stay unhealthy. */
  async #waitUntilRejected(machine: EtcdMachine): Promise<void> {
    let unhealthyProbes = 0;
    await eventually(undefined, async () => {
      if ((await machine.isHealthy()) === false) unhealthyProbes += 1;
      expect(
        machine.process.exit !== undefined || unhealthyProbes > 12,
        `${machine.name} is rejected`,
      ).to.equal(true);
    });
  }
}
