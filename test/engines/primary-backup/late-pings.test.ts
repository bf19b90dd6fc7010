import { expect } from 'chai';
import {
  serverAddress,
  serverIncarnation,
  viewServiceIncarnation,
  type ServerAddress,
} from '../../../src/engines/primary-backup/ids.js';
import type { ServerPing } from '../../../src/engines/primary-backup/messages.js';
import { ViewMembership } from '../../../src/engines/primary-backup/role.js';
import { ViewStateMachine } from '../../../src/engines/primary-backup/view-state-machine.js';
import type { Random } from '../../../src/runtime/random.js';
import { randomFor, seed } from '../../correctness/scenarios/report.js';

const deadPings = 5;
const rounds = 1500;
const steps = 300;
const viewService = viewServiceIncarnation('views');

/** A process of a server. Processes of one server do not overlap. */
interface Process {
  readonly name: string;
  readonly membership: ViewMembership;
}

interface LatePing {
  readonly ping: ServerPing;
  readonly sender: Process;
}

/** The view service and the view memberships of servers, connected by pings that may be lost or delayed. */
class PingSimulation {
  readonly views = new ViewStateMachine(deadPings);
  readonly addresses = ['a', 'b', 'c'].map(serverAddress);
  readonly #random: Random;
  readonly #running = new Map<ServerAddress, Process>();
  readonly #late: LatePing[] = [];
  #processes = 0;
  #transfers = 0;

  constructor(random: Random) {
    this.#random = random;
    for (const address of this.addresses) this.restart(address);
  }

  restart(address: ServerAddress): void {
    this.#processes += 1;
    const name = `${address}${this.#processes}`;
    this.#running.set(address, { name, membership: new ViewMembership(address, serverIncarnation(name)) });
  }

  running(address: ServerAddress): Process {
    return this.#running.get(address)!;
  }

  ping(sender: Process): void {
    this.#arrives({ ping: sender.membership.ping, sender });
  }

  /** The sender may have ended before the ping arrives. */
  pingLate(sender: Process): void {
    this.#late.push({ ping: sender.membership.ping, sender });
  }

  oneLateArrives(): void {
    const [late] = this.#late.splice(this.#random.below(Math.max(1, this.#late.length)), 1);
    if (late !== undefined) this.#arrives(late);
  }

  allLateArrive(): void {
    while (this.#late.length > 0) this.oneLateArrives();
  }

  /** A backup receives the state if the primary of the same view has it. */
  pull({ membership }: Process): void {
    const { role, view } = membership;
    if (role.kind !== 'backup' || role.transfer !== undefined) return;
    const primary = this.running(role.primary).membership;
    if (primary.role.kind !== 'primary' || primary.view.viewNumber !== view.viewNumber) return;
    this.#transfers += 1;
    membership.completeTransfer(view.viewNumber, this.#transfers);
  }

  #arrives({ ping, sender }: LatePing): void {
    if (ping.viewService === undefined || ping.viewService === viewService) this.views.ping(ping);
    if (this.running(ping.server) !== sender) return;
    const { view, isAcknowledged, isBackupReady, unavailableReason } = this.views;
    sender.membership.update({
      view,
      isAcknowledged,
      isBackupReady,
      unavailableReason,
      viewService,
    });
  }
}

function live(simulation: PingSimulation, random: Random): void {
  for (let step = 0; step < steps; step += 1) {
    const process = simulation.running(simulation.addresses[random.below(simulation.addresses.length)]!);
    const kind = random.below(80);
    if (kind < 12) simulation.views.tick();
    else if (kind < 48) simulation.ping(process);
    else if (kind < 66) simulation.pull(process);
    else if (kind < 72) simulation.pingLate(process);
    else if (kind < 77) simulation.oneLateArrives();
    else if (kind === 77) simulation.restart(process.membership.ping.server);
  }
}

function calm(simulation: PingSimulation): void {
  simulation.allLateArrive();
  for (let tick = 0; tick < 6 * deadPings; tick += 1) {
    for (const address of simulation.addresses) {
      simulation.ping(simulation.running(address));
      simulation.pull(simulation.running(address));
    }
    simulation.views.tick();
  }
}

/** The live processes that are the primary of the current view. */
function primaries(simulation: PingSimulation): string[] {
  const { viewNumber } = simulation.views.view;
  const processes = simulation.addresses.map((address) => simulation.running(address));
  return processes.flatMap(({ name, membership: { role, view } }) =>
    role.kind === 'primary' && view.viewNumber === viewNumber ? [name] : [],
  );
}

describe('views with delayed pings', () => {
  it('recover with all live processes, unless the primary is dead', () => {
    console.log(`      seed ${seed}`);
    let whole = 0;
    for (let round = 0; round < rounds; round += 1) {
      const random = randomFor(`late pings ${round}`);
      const simulation = new PingSimulation(random);
      live(simulation, random);
      calm(simulation);
      const { views } = simulation;
      const context = `run ${round}: ${JSON.stringify(views.view)} "${views.unavailableReason}"`;
      if (views.unavailableReason !== '') {
        expect(primaries(simulation), context).to.deep.equal([]);
        continue;
      }
      whole += 1;
      expect(views.isAcknowledged && views.isBackupReady, context).to.equal(true);
      expect(views.servers, context).to.have.lengthOf(simulation.addresses.length);
      for (const { address, isAlive } of views.servers)
        expect(isAlive, `${context} ${address}`).to.equal(true);
      const { primary, backup } = views.view;
      expect(simulation.running(primary!).membership.role.kind, context).to.equal('primary');
      expect(simulation.running(backup!).membership.role, context)
        .to.have.property('transfer')
        .that.is.a('number');
    }
    console.log(`      ${whole} of ${rounds} runs recovered`);
    expect(whole).to.be.within(rounds / 10, rounds - 1);
  });
});
