import { expect } from 'chai';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { isHeld } from '../../../src/state/messages/changeover.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { Command, LeaseCommand } from '../../../src/state/operation.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { VersionedTexts } from '../../../src/state/texts/versioned-texts.js';
import type { VersionedStore } from '../../../src/state/mvcc/store.js';
import { LeaseExpiry } from '../../../src/replica/leases/expiry.js';
import { reportLimitAges, type LeaseReport } from '../../../src/replica/leases/ages.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { session } from '../../support/commands.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { chunksOf, install } from '../../support/key-value-states.js';

/** A replica that applies the log on request, with a clock of its own. */
class Replica {
  readonly clock = new FakeClock();
  readonly state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  readonly proposed: LeaseCommand[] = [];
  precedence = 0;
  isServing = true;
  canPropose = true;
  barrierMs = 0;
  hasPendingRenewal = false;
  /** What the lease clock sees of the log. */
  readonly probed = { barriers: 0, applied: 0, lastSlot: 0, readBarrier: () => this.#barrier() };
  readonly expiry: LeaseExpiry;

  constructor(readonly log: Command[]) {
    this.expiry = new LeaseExpiry({
      versions: () => this.versions,
      stateChanged: this.state.changed,
      isHeld: (lease) => isHeld(this.state.administration, lease),
      propose: (command) => {
        this.proposed.push(command);
        if (!this.canPropose) return Promise.reject(new Error('there is no leader'));
        log.push(command);
        return Promise.resolve();
      },
      findRenewals: (ids) => Promise.resolve(new Set(this.hasPendingRenewal ? ids : [])),
      precedence: () => this.precedence,
      isServing: () => this.isServing,
      clock: this.clock,
      log: this.probed,
      random: seededRandom(1),
    });
  }

  #barrier(): Promise<void> {
    this.probed.barriers += 1;
    return this.barrierMs === 0 ? Promise.resolve() : this.clock.sleep(this.barrierMs);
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

  /** Lets time pass, and each probe end at once. */
  async wait(ms: number): Promise<void> {
    const endMs = this.clock.now() + ms;
    this.clock.advance(0);
    await turns();
    while (this.clock.now() < endMs) {
      this.clock.advance(Math.min(100, endMs - this.clock.now()));
      await turns();
    }
  }

  /** Lets time pass, and applies what was proposed. */
  async pass(ms: number): Promise<void> {
    await this.wait(ms);
    this.catchUp();
  }

  receive(report: LeaseReport | undefined, askedMs?: number): void {
    this.expiry.onReport(replicaId(2), report, askedMs);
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
    await replica.pass(100);
    expect(replica.clock.waiting).to.equal(0);
  });

  it('proposes no expiry of a held lease, also after a snapshot, and counts its full time from the confirmation', async () => {
    const change = { key: 'k', value: 'v', createRevision: 2, modRevision: 2, version: 1, lease: '7' };
    const actions = [
      { kind: 'begin', compactRevision: 0 },
      { kind: 'changes', changes: [change], isComplete: true },
      { kind: 'leases', leases: [{ id: '7', ttlSeconds: 5 }] },
      { kind: 'fence', sourceClusterId: '1', alarmId: '2' },
      { kind: 'finish', auth: initialAuth },
    ] as const;
    log = actions.map((action, index) => ({ kind: 'import', run: 'run', number: index + 1, action }));
    replica = new Replica(log);
    replica.expiry.start();
    replica.catchUp();
    await replica.pass(8000);
    install(replica.state, chunksOf(replica.state));
    await replica.pass(8000);
    expect(replica.expiry.remainingMs('7')).to.equal(5000);
    log.push({ kind: 'import', run: 'other', number: 0, action: { kind: 'confirm' } });
    replica.catchUp();
    await replica.pass(4999);
    expect(replica.proposed).to.deep.equal([]);
    await replica.pass(1);
    expect(replica.hasLease).to.equal(false);
  });

  it('ends a lease although each probe waits behind writes for longer than an outage', async () => {
    await replica.pass(100);
    replica.barrierMs = 1300;
    while (replica.hasLease && replica.clock.now() < 20_000) {
      log.push({ kind: 'get', key: 'k' });
      await replica.pass(300);
    }
    expect(replica.clock.now()).to.be.within(5000, 5000 + replica.barrierMs);
  });

  it('does not end a lease while a renewal is pending, and ends it soon if that is lost', async () => {
    replica.hasPendingRenewal = true;
    await replica.pass(8000);
    expect(replica.proposed).to.deep.equal([]);
    replica.hasPendingRenewal = false;
    await replica.pass(500);
    expect(replica.hasLease).to.equal(false);
  });

  it('does not end a lease whose renewal is first in the log', async () => {
    // Renewals that this replica has not seen yet.
    log.push(renewal, renewal);
    await replica.wait(5000);
    expect(replica.proposed).to.have.length(1);
    expect(log.at(-1)?.kind).to.equal('expire-lease');
    replica.catchUp();
    expect(replica.hasLease).to.equal(true);
    expect(replica.expiry.remainingMs('7')).to.equal(5000);
    await replica.pass(5000);
    expect(replica.hasLease).to.equal(false);
  });

  it('proposes no expiry after a pause of the process, before it has seen the renewals of that time', async () => {
    log.push(renewal, renewal);
    replica.clock.advance(60_000);
    await replica.wait(200);
    expect(replica.proposed).to.deep.equal([]);
    replica.catchUp();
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
    await restarted.pass(4900);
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
    // The next probe finds that the outage is over.
    await replica.pass(100);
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

  it('does not count while writes wait although reads pass', async () => {
    await replica.pass(1000);
    replica.probed.lastSlot += 1;
    await replica.pass(20_000);
    replica.probed.applied += 1;
    await replica.pass(5000);
    expect(replica.proposed).to.deep.equal([]);
    await replica.pass(100);
    expect(replica.hasLease).to.equal(false);
  });

  it('proposes no expiry at the beginning of an outage', async () => {
    await replica.pass(4900);
    replica.isServing = false;
    await replica.pass(2000);
    expect(replica.proposed).to.deep.equal([]);
  });

  it('has no timer, probe or report without leases', async () => {
    const idle = new Replica(log.slice(0, 1));
    idle.expiry.start();
    idle.catchUp();
    idle.receive(replica.expiry.report());
    expect(idle.clock.waiting).to.equal(0);
    await idle.pass(1000);
    expect(idle.probed.barriers).to.equal(0);
    expect(idle.expiry.report()).to.equal(undefined);
  });

  it('adopts an age once it has applied the last renewal of the report', () => {
    const started = new Replica(leaseOf(60));
    started.catchUp();
    started.expiry.start();
    started.receive({ ages: [{ renewal: 2, ageMs: 20_000 }], uptime: undefined });
    expect(started.expiry.remainingMs('7')).to.equal(60_000);
    started.versions.leases.renew('8', 60);
    started.versions.leases.renew('9', 60);
    expect(['7', '8', '9'].map((id) => started.expiry.remainingMs(id))).to.deep.equal([
      40_000, 40_000, 60_000,
    ]);
  });

  it('reports one remaining time for leases of one age, although time passes during a listing', async () => {
    replica.versions.leases.renew('8', 5);
    await replica.pass(1000);
    const first = replica.expiry.remainingMs('7');
    replica.clock.advance(1);
    expect(replica.expiry.remainingMs('8')).to.equal(first);
    await turns();
    expect(replica.expiry.remainingMs('8')).to.equal(3999);
  });

  it('does not believe that a renewal is older than it can be', async () => {
    await replica.pass(1000);
    log.push(renewal);
    await replica.pass(0);
    replica.receive({ ages: [{ renewal: 2, ageMs: 3_600_000 }], uptime: undefined });
    await replica.pass(4999);
    expect(replica.proposed).to.deep.equal([]);
  });

  it('gives up the grace period only for a prompt response of a peer that has served', async () => {
    await replica.pass(3000);
    replica.isServing = false;
    await replica.pass(1500);
    replica.isServing = true;
    await replica.pass(100);
    const report = { ages: [], uptime: { lengthMs: 60_000, endedMsAgo: 0 } };
    replica.receive(report);
    replica.receive(report, replica.clock.now() - 1500);
    expect(replica.expiry.remainingMs('7')).to.equal(5000);
    replica.receive(report, replica.clock.now() - 10);
    expect(replica.expiry.remainingMs('7')).to.equal(1600);
  });

  it('conveys the ages of 100,000 leases in bounded reports, and never too high', async () => {
    const restarted = new Replica(log);
    restarted.catchUp();
    const ids = Array.from({ length: 100_000 }, (_, index) => String(index + 100));
    for (const [index, id] of ids.entries()) {
      for (const { versions } of [replica, restarted]) versions.leases.renew(id, 7200);
      if (index % 10 !== 9) continue;
      replica.clock.advance(300);
      await turns();
    }
    restarted.expiry.start();
    const report = replica.expiry.report();
    expect(report?.ages.length).to.be.within(reportLimitAges / 2, reportLimitAges);
    restarted.receive(report);
    const errors = ids.map((id) => restarted.expiry.remainingMs(id)! - replica.expiry.remainingMs(id)!);
    expect(errors.filter((errorMs) => !(errorMs >= 0 && errorMs < 1000))).to.deep.equal([]);
  });

  it('keeps a lease for longer than a timer of Node.js can wait', async () => {
    log.splice(0, log.length, ...leaseOf(9e9));
    const patient = new Replica(log);
    patient.expiry.start();
    patient.catchUp();
    await patient.pass(1000);
    expect(patient.expiry.remainingMs('7')).to.equal(9e12 - 1000);
    patient.clock.advance(2 ** 32);
    await patient.pass(20_000);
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
    // The probes of 30 s.
    expect(fired).to.be.at.most(301);
    const before = log.length;
    await replica.wait(10_000);
    expect(log.length - before).to.be.within(1, 300);
  });
});

describe('a replica with many leases', () => {
  it('does not visit them all for each report', async () => {
    const replica = new Replica([]);
    for (let id = 1; id <= 32_000; id += 1) replica.versions.leases.renew(String(id), 3600);
    replica.expiry.start();
    let adoptedReports = 0;
    for (let count = 0; count < 20; count += 1) {
      const age = {
        renewal: 1,
        get ageMs() {
          adoptedReports += 1;
          return 0;
        },
      };
      replica.receive({ ages: [age], uptime: undefined });
      replica.expiry.remainingMs('1');
      await replica.wait(100);
    }
    expect(adoptedReports).to.be.within(2, 3);
  });
});
