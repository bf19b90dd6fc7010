import { expect } from 'chai';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { MembershipChanges } from '../../../src/replica/membership/changes.js';
import { incarnation, replicaId, type ReplicaId } from '../../../src/replicated-log/ids.js';
import { isSettled, type MemberCommand } from '../../../src/replicated-log/membership.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

const turnMs = 500;
const distance = 10;
const directoryOf = (id: number) => incarnation(`directory-${id}`);
const addressOf = (id: number): string => `host-${id}:1`;

/** One replica of three, and a log that its proposals are appended to. */
class Fixture {
  readonly clock = new FakeClock();
  readonly state = new KeyValueStateMachine({
    sessionParameters: defaultSessionParameters,
    members: [1, 2, 3].map((id) => ({ id: replicaId(id), address: addressOf(id) })),
    changeDistanceSlots: distance,
  });
  readonly proposed: MemberCommand[] = [];
  /** The slots through which each replica has everything on disk. */
  readonly done = new Map<ReplicaId, number>();
  filledThrough = -1;
  precedence = 0;
  isServing = true;
  readonly changes: MembershipChanges;

  constructor(me = 1) {
    const { state, done } = this;
    this.changes = new MembershipChanges({
      membership: () => state.membership,
      registry: {
        me: replicaId(me),
        incarnation: directoryOf(me),
        addressOf,
        watermarks: { throughOf: (id) => done.get(id) },
      },
      log: {
        get applied() {
          return state.applied;
        },
        fillThrough: (through) => (this.filledThrough = through),
      },
      stateChanged: state.changed,
      propose: (command) => {
        this.proposed.push(command);
        return Promise.resolve();
      },
      precedence: () => this.precedence,
      isServing: () => this.isServing,
      clock: this.clock,
    });
    this.changes.start();
  }

  apply(...commands: MemberCommand[]): void {
    this.state.apply((this.state.applied ?? -1) + 1, commands.map(encodeCommand));
  }

  /** Registers the founders and a learner with id 4, which then takes the place of replica 3. */
  async beginChange(): Promise<void> {
    for (const id of [1, 2, 3].map(replicaId))
      this.apply({ kind: 'register', id, directory: directoryOf(id), address: addressOf(id) });
    this.apply({ kind: 'register', id: undefined, directory: directoryOf(4), address: addressOf(4) });
    await this.pass(0);
    this.proposed.length = 0;
    this.apply({ kind: 'change-members', epoch: 0, add: [replicaId(4)], remove: [replicaId(3)] });
    await this.pass(0);
  }

  async pass(ms: number): Promise<void> {
    this.clock.advance(ms);
    await turns();
  }
}

describe('MembershipChanges', () => {
  it('registers the directory and the address of its replica once', async () => {
    const fixture = new Fixture(2);
    await fixture.pass(0);
    const own = { id: replicaId(2), directory: directoryOf(2), address: addressOf(2) };
    const registration: MemberCommand = { kind: 'register', ...own };
    expect(fixture.proposed).to.deep.equal([registration]);
    fixture.apply(registration);
    await fixture.pass(10 * turnMs);
    expect(fixture.proposed).to.have.length(1);
  });

  it('fills the log, and settles the change when a majority of the new voters has everything before', async () => {
    const fixture = new Fixture();
    await fixture.beginChange();
    const firstSlot = 4 + distance;
    expect(fixture.filledThrough).to.equal(firstSlot - 1);
    while ((fixture.state.applied ?? 0) < firstSlot - 1) fixture.apply();
    for (const id of [1, 3]) fixture.done.set(replicaId(id), firstSlot);
    fixture.done.set(replicaId(4), firstSlot - 2);
    await fixture.pass(10 * turnMs);
    expect(fixture.proposed, 'one of two, and a former voter').to.deep.equal([]);
    fixture.done.set(replicaId(4), firstSlot - 1);
    await fixture.pass(turnMs);
    expect(fixture.proposed).to.deep.equal([{ kind: 'settle-members', epoch: 1 }]);
    fixture.apply(...fixture.proposed);
    expect(isSettled(fixture.state.membership)).to.equal(true);
    await fixture.pass(10 * turnMs);
    expect(fixture.proposed).to.have.length(1);
  });

  it('leaves a step to the replica before it for a while, and repeats a lost one', async () => {
    const fixture = new Fixture();
    fixture.precedence = 2;
    await fixture.beginChange();
    expect(fixture.filledThrough).to.equal(-1);
    fixture.isServing = false;
    await fixture.pass(3 * turnMs);
    expect(fixture.filledThrough).to.equal(-1);
    fixture.isServing = true;
    await fixture.pass(4 * turnMs);
    expect(fixture.filledThrough).to.equal(3 + distance);
  });
});
