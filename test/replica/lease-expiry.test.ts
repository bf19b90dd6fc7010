import { expect } from 'chai';
import { encodeCommand } from '../../src/state/codec/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import type { Command, LeaseCommand } from '../../src/state/operation.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { VersionedTexts } from '../../src/state/versioned-texts.js';
import type { VersionedStore } from '../../src/state/mvcc/store.js';
import { LeaseExpiry } from '../../src/replica/lease-expiry.js';
import { session } from '../support/commands.js';
import { FakeClock, turns } from '../support/fake-clock.js';
import { chunksOf, install } from '../support/key-value-states.js';

/** A replica that applies the log on request, with a clock of its own. */
class Replica {
  readonly clock = new FakeClock();
  readonly state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  readonly proposed: LeaseCommand[] = [];
  precedence = 0;
  isServing = true;
  canPropose = true;
  readonly expiry: LeaseExpiry;

  constructor(readonly log: Command[]) {
    this.expiry = new LeaseExpiry({
      versions: () => this.versions,
      stateChanged: this.state.changed,
      propose: (command) => {
        this.proposed.push(command);
        if (!this.canPropose) return Promise.reject(new Error('there is no leader'));
        log.push(command);
        return Promise.resolve();
      },
      precedence: () => this.precedence,
      isServing: () => this.isServing,
      clock: this.clock,
    });
  }

  get versions(): VersionedStore {
    const { store } = this.state;
    if (!(store instanceof VersionedTexts)) throw new Error('the state has no versioned store');
    return store.versions;
  }

  /** Whether the lease and its key exist. */
  get hasLease(): boolean {
    expect(this.versions.leases.size).to.equal(this.versions.keyCount);
    return this.versions.keyCount === 1;
  }

  catchUp(): void {
    for (let slot = (this.state.applied ?? -1) + 1; slot < this.log.length; slot += 1)
      this.state.apply(slot, [encodeCommand(this.log[slot]!)]);
  }

  /** Lets time pass, and applies what was proposed. */
  async pass(ms: number): Promise<void> {
    this.clock.advance(ms);
    this.catchUp();
    await turns();
  }
}

const leaseOf = (ttlSeconds: number): Command[] => [
  { kind: 'open-session', idOffset: 0 },
  {
    kind: 'store-write',
    session: session(1, 1),
    operation: { kind: 'grant-lease', id: '7', ttlSeconds },
  },
  {
    kind: 'store-write',
    session: session(1, 2),
    operation: {
      kind: 'transaction',
      transaction: {
        compares: [],
        success: [{ kind: 'put', key: 'k', value: 'v', lease: '7', keepsLease: false }],
        failure: [],
      },
    },
  },
];

const renewal: Command = { kind: 'renew-leases', ids: ['7'] };

describe('LeaseExpiry', () => {
  let log: Command[];
  let replica: Replica;

  beforeEach(() => {
    log = leaseOf(5);
    replica = new Replica(log);
    replica.expiry.start();
    replica.catchUp();
  });

  it('ends a lease when its time to live has passed since the last renewal', async () => {
    await replica.pass(4000);
    log.push(renewal);
    replica.catchUp();
    expect(replica.expiry.remainingMs('7')).to.equal(5000);
    await replica.pass(4999);
    expect(replica.proposed).to.deep.equal([]);
    expect(replica.hasLease).to.equal(true);
    await replica.pass(1);
    expect(replica.hasLease).to.equal(false);
    expect(replica.expiry.remainingMs('7')).to.equal(undefined);
    expect(replica.clock.waiting).to.equal(0);
  });

  it('does not end a lease whose renewal is first in the log, after a pause of the process too', async () => {
    // Renewals that this replica has not seen while it stood still.
    log.push(renewal, renewal);
    replica.clock.advance(60_000);
    expect(replica.proposed).to.have.length(1);
    expect(log.at(-1)?.kind).to.equal('expire-lease');
    replica.catchUp();
    expect(replica.hasLease).to.equal(true);
    expect(replica.expiry.remainingMs('7')).to.equal(5000);
    await replica.pass(5000);
    expect(replica.hasLease).to.equal(false);
  });

  it('leaves the expiry to the replicas before it, and takes over if they do nothing', async () => {
    const second = new Replica(log);
    second.precedence = 1;
    second.expiry.start();
    second.catchUp();
    await second.pass(5499);
    expect(second.proposed).to.deep.equal([]);
    await second.pass(1);
    expect(second.hasLease).to.equal(false);
    replica.catchUp();
    await replica.pass(5000);
    expect(replica.proposed).to.deep.equal([]);
  });

  it('counts from the start of the process, and from the installation of a snapshot', async () => {
    const restarted = new Replica(log);
    install(restarted.state, chunksOf(replica.state));
    await restarted.pass(60_000);
    restarted.expiry.start();
    await restarted.pass(4999);
    expect(restarted.hasLease).to.equal(true);
    log.push(renewal);
    replica.catchUp();
    install(restarted.state, chunksOf(replica.state));
    await restarted.pass(4999);
    expect(restarted.proposed).to.deep.equal([]);
    await restarted.pass(1);
    expect(restarted.hasLease).to.equal(false);
  });

  it('gives a lease its time again if clients could not renew it', async () => {
    replica.isServing = false;
    await replica.pass(5000);
    replica.isServing = true;
    await replica.pass(4999);
    expect(replica.proposed).to.deep.equal([]);
    await replica.pass(1);
    expect(replica.hasLease).to.equal(false);
  });

  it('repeats a proposal that failed', async () => {
    replica.canPropose = false;
    await replica.pass(5000);
    replica.canPropose = true;
    await replica.pass(500);
    expect(replica.proposed).to.have.length(2);
    expect(replica.hasLease).to.equal(false);
  });

  it('waits longer than a timer of Node.js can', async () => {
    log.splice(0, log.length, ...leaseOf(9e9));
    const patient = new Replica(log);
    patient.expiry.start();
    patient.catchUp();
    await patient.pass(2 ** 32);
    expect(patient.hasLease).to.equal(true);
    expect(patient.proposed).to.deep.equal([]);
  });

  it('needs few timers for many leases, and ends them with a bounded number of proposals at once', async () => {
    const { leases } = replica.versions;
    const ids = Array.from({ length: 100_000 }, (_, index) => String(index + 100));
    for (const id of ids) leases.renew(id, 10);
    let fired = 0;
    replica.clock.onFire = () => (fired += 1);
    for (let round = 0; round < 10; round += 1) {
      await replica.pass(3000);
      for (const id of ids) leases.renew(id, 10);
    }
    expect(fired).to.be.below(20);
    const before = log.length;
    replica.clock.advance(10_000);
    expect(log.length - before).to.be.within(1, 300);
  });
});
