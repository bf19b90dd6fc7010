import { expect } from 'chai';
import {
  ForeignCluster,
  ObjectionWithdrawn,
  RemovedFromCluster,
  VotingAdmission,
  UnknownIncarnation,
  type VotingAdmissionOptions,
} from '../../../src/replica/membership/admission.js';
import type { ReportedPeer } from '../../../src/replica/membership/handshake.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { unknownLogPosition } from '../../../src/replicated-log/log-position.js';
import { VoteGuard } from '../../../src/replicated-log/vote-guard.js';
import { StorageDamage } from '../../../src/storage/errors.js';
import { turns } from '../../support/fake-clock.js';
import { incarnationOf, registryOf } from '../../support/registries.js';

const me = replicaId(1);

/** A peer's record of this replica. */
const own = (changes: Partial<ReportedPeer> = {}): ReportedPeer => ({
  replica: me,
  incarnation: incarnationOf(1),
  ...unknownLogPosition,
  ...changes,
});

/** Replica 1 of `memberCount`, about to start. */
class AdmissionFixture {
  readonly voteGuard = new VoteGuard();
  readonly failures: unknown[] = [];
  readonly suspensions: Error[] = [];
  readonly admission: VotingAdmission;
  recorded = 0;
  /** Ends the write of the confirmation. */
  finishRecord: (error?: Error) => void = () => undefined;

  constructor(memberCount: number, changes: Partial<VotingAdmissionOptions> = {}) {
    this.admission = new VotingAdmission({
      registry: registryOf(1, memberCount),
      voteGuard: this.voteGuard,
      isConfirmed: false,
      recoveredLsn: 0,
      recordConfirmation: () => {
        this.recorded += 1;
        return Promise.resolve();
      },
      onSuspended: (error) => this.suspensions.push(error),
      onFailure: (error) => this.failures.push(error),
      ...changes,
    });
  }

  /** A replica whose confirmation is durable only after `finishRecord`. */
  static slow(memberCount: number): AdmissionFixture {
    const fixture: AdmissionFixture = new AdmissionFixture(memberCount, {
      recordConfirmation: () =>
        new Promise((resolve, reject) => {
          fixture.recorded += 1;
          fixture.finishRecord = (error) => (error === undefined ? resolve() : reject(error));
        }),
    });
    return fixture;
  }

  async start(): Promise<this> {
    this.admission.start();
    await turns();
    return this;
  }

  /** A peer responds to the Hello with these records. */
  async responded(peer: number, records: readonly ReportedPeer[] = [own()]): Promise<void> {
    this.admission.onReport(replicaId(peer), records);
    this.admission.onHelloCompleted(replicaId(peer));
    await turns();
  }

  /** A Hello to a peer fails. */
  async failed(peer: number): Promise<void> {
    this.admission.onHelloCompleted(replicaId(peer));
    await turns();
  }
}

/** The number of peers that must have recorded a new replica before it may vote. */
async function peersNeeded(memberCount: number): Promise<number> {
  const fixture = await new AdmissionFixture(memberCount).start();
  for (let peer = 2; peer <= memberCount; peer += 1) await fixture.failed(peer);
  let responded = 0;
  while (!fixture.voteGuard.canVote && responded < memberCount) {
    responded += 1;
    await fixture.responded(1 + responded);
  }
  return responded;
}

describe('voting admission', () => {
  it('names the peers that it still asks when it needs no more confirmations', () => {
    const { admission } = new AdmissionFixture(3, { isConfirmed: true });
    admission.onHelloCompleted(replicaId(2));
    expect(admission.unavailableReason).to.equal('not voting yet: contacting replica 3');
    admission.onHelloCompleted(replicaId(3));
    expect(admission.unavailableReason).to.equal('not voting yet: waiting for its disk');
  });

  it('requires that a majority of the other members has recorded a new replica', async () => {
    const needed: number[] = [];
    for (const memberCount of [1, 2, 3, 4, 5, 6, 7]) needed.push(await peersNeeded(memberCount));
    expect(needed).to.deep.equal([0, 1, 2, 2, 3, 3, 4]);
  });

  it('requires no records for a confirmed replica, but one completed Hello to each peer', async () => {
    for (const memberCount of [1, 2, 3, 4, 5]) {
      const fixture = await new AdmissionFixture(memberCount, { isConfirmed: true }).start();
      for (let peer = 2; peer <= memberCount; peer += 1) {
        expect(fixture.voteGuard.canVote, `before replica ${peer} of ${memberCount}`).to.equal(false);
        await fixture.failed(peer);
      }
      expect(fixture.voteGuard.canVote, `${memberCount} replicas`).to.equal(true);
    }
  });

  it('waits for one Hello to each peer, but not for a second one to a dead peer', async () => {
    const fixture = await new AdmissionFixture(5).start();
    for (const peer of [2, 3, 4]) await fixture.responded(peer);
    expect(fixture.voteGuard.canVote, 'replica 5 may still object').to.equal(false);
    await fixture.failed(5);
    expect(fixture.voteGuard.canVote).to.equal(true);
  });

  it('counts a peer only if it has recorded this incarnation', async () => {
    const fixture = await new AdmissionFixture(3).start();
    await fixture.responded(2, []);
    await fixture.responded(3, [own({ replica: replicaId(2), incarnation: incarnationOf(2) })]);
    expect(fixture.voteGuard.canVote).to.equal(false);
    expect(fixture.admission.unavailableReason).to.include('0 of the 2').and.to.include('replica 2, 3');
    await fixture.responded(2);
    await fixture.responded(2);
    expect(fixture.voteGuard.canVote, 'one peer counts once').to.equal(false);
    expect(fixture.admission.unavailableReason)
      .to.include('1 of the 2')
      .and.to.include('waiting for replica 3');
    await fixture.responded(3);
    expect(fixture.voteGuard.canVote).to.equal(true);
    expect(fixture.admission.unavailableReason).to.equal('');
  });

  it('allows votes only after the confirmation is durable', async () => {
    const fixture = await AdmissionFixture.slow(3).start();
    await fixture.responded(2);
    await fixture.responded(3);
    expect(fixture.recorded).to.equal(1);
    expect(fixture.voteGuard.canVote).to.equal(false);
    await fixture.responded(2);
    expect(fixture.recorded, 'written once').to.equal(1);
    fixture.finishRecord();
    await turns();
    expect(fixture.voteGuard.canVote).to.equal(true);
  });

  it('stops the replica if the confirmation cannot be written', async () => {
    const fixture = await AdmissionFixture.slow(3).start();
    await fixture.responded(2);
    await fixture.responded(3);
    const error = new Error('the disk is gone');
    fixture.finishRecord(error);
    await turns();
    expect(fixture.failures).to.deep.equal([error]);
    expect(fixture.voteGuard.canVote).to.equal(false);
  });

  const lostOne = own({ incarnation: incarnation('lost-one') });

  it('stops a replica for good if a majority of its peers has recorded another incarnation, and names both', async () => {
    const fixture = await new AdmissionFixture(3).start();
    await fixture.responded(2, [lostOne]);
    expect(fixture.failures, 'one peer may be wrong').to.deep.equal([]);
    expect(fixture.admission.unavailableReason).to.include('replica 2').and.to.include('lost-one');
    await fixture.responded(3, [lostOne]);
    const [failure] = fixture.failures;
    expect(failure).to.be.instanceOf(UnknownIncarnation);
    expect((failure as Error).message)
      .to.include('lost-one')
      .and.to.include('process-1');
    expect(fixture.voteGuard.canVote).to.equal(false);
  });

  it('does not admit a new replica of three while one peer objects, and admits it when the peer has recorded it', async () => {
    const fixture = await new AdmissionFixture(3).start();
    fixture.admission.onRefused(replicaId(2), 'replica 1 has come back');
    await fixture.failed(2);
    await fixture.responded(3);
    expect(fixture.voteGuard.canVote).to.equal(false);
    expect(fixture.admission.unavailableReason).to.include('replica 1 has come back');
    await fixture.responded(2);
    expect(fixture.voteGuard.canVote).to.equal(true);
    expect(fixture.failures).to.deep.equal([]);
  });

  it('ignores one other incarnation if a majority of the peers has recorded this one', async () => {
    const fixture = await new AdmissionFixture(5).start();
    for (const peer of [2, 3, 4]) await fixture.responded(peer);
    await fixture.responded(5, [lostOne]);
    expect(fixture.voteGuard.canVote).to.equal(true);
    expect([...fixture.failures, ...fixture.suspensions]).to.deep.equal([]);
  });

  it('allows no votes if an objection arrives during the write of the confirmation', async () => {
    const fixture = await AdmissionFixture.slow(3).start();
    await fixture.responded(2);
    await fixture.responded(3);
    fixture.admission.onReport(replicaId(3), [lostOne]);
    fixture.finishRecord();
    await turns();
    expect(fixture.voteGuard.canVote).to.equal(false);
  });

  const laterLogs = {
    'a later log position in an earlier start': own({ earlierDurableLsn: 42 }),
    'a later start of this directory': own({ bootCounter: 1, durableLsn: 3 }),
    'a later log position in the same start, which another copy ran': own({ durableLsn: 1 }),
  };

  for (const [what, record] of Object.entries(laterLogs)) {
    it(`suspends the replica if a peer recorded ${what}, and stops it if a majority did`, async () => {
      const fixture = await new AdmissionFixture(3, { isConfirmed: true, recoveredLsn: 41 }).start();
      await fixture.responded(2, [record]);
      await fixture.responded(3);
      await fixture.responded(2, [record]);
      expect(fixture.voteGuard.canVote).to.equal(false);
      expect(fixture.failures).to.deep.equal([]);
      expect(fixture.suspensions).to.have.length(1);
      expect(fixture.admission.unavailableReason).to.include('replica 2').and.to.include('old copy');
      await fixture.responded(3, [record]);
      expect(fixture.failures).to.have.length(1);
      expect(fixture.failures[0]).to.be.instanceOf(StorageDamage);
    });
  }

  it('names the frames of a lost log', async () => {
    const fixture = await new AdmissionFixture(2, { isConfirmed: true, recoveredLsn: 41 }).start();
    await fixture.responded(2, [own({ earlierDurableLsn: 42 })]);
    expect((fixture.failures[0] as Error).message)
      .to.include('frame 41')
      .and.to.include('frame 42')
      .and.to.include('replica 2');
  });

  it('starts a suspended replica again when its peer no longer objects', async () => {
    const fixture = await new AdmissionFixture(3, { isConfirmed: true, recoveredLsn: 41 }).start();
    await fixture.responded(2, [own({ earlierDurableLsn: 42 })]);
    await fixture.responded(2, [own({ earlierDurableLsn: 41 })]);
    expect(fixture.failures).to.have.length(1);
    expect(fixture.failures[0]).to.be.instanceOf(ObjectionWithdrawn);
    expect(fixture.voteGuard.canVote).to.equal(false);
  });

  it('admits a replica whose log reaches at least every recorded position', async () => {
    const fixture = await new AdmissionFixture(3, { isConfirmed: true, recoveredLsn: 42 }).start();
    await fixture.responded(2, [own({ earlierDurableLsn: 42 })]);
    await fixture.responded(3, [own({ earlierDurableLsn: 7 })]);
    expect(fixture.failures).to.deep.equal([]);
    expect(fixture.voteGuard.canVote).to.equal(true);
  });

  it('suspends a voting replica after a late objection of a peer that returns', async () => {
    const fixture = await new AdmissionFixture(3, { isConfirmed: true, recoveredLsn: 41 }).start();
    await fixture.responded(2);
    await fixture.failed(3);
    expect(fixture.voteGuard.canVote).to.equal(true);
    await fixture.responded(3, [own({ earlierDurableLsn: 42 })]);
    expect(fixture.suspensions).to.have.length(1);
    expect(fixture.failures).to.deep.equal([]);
  });

  it('stops a replica that a majority of its peers refuses as one of another cluster', () => {
    const { admission, failures } = new AdmissionFixture(5);
    for (const peer of [2, 3, 2]) admission.onForeign(replicaId(peer), 'its engine is paxos');
    expect(failures).to.deep.equal([]);
    admission.onForeign(replicaId(4), 'its engine is paxos');
    admission.onForeign(replicaId(5), 'its engine is paxos');
    expect(failures).to.have.length(1);
    expect(failures[0]).to.be.instanceOf(ForeignCluster);
    expect(String(failures[0])).to.include('replicas 2 and 3 and 4 rejected replica 1: its engine is paxos');
  });

  it('stops a replica that a majority of its peers has removed, also if they had recorded it', () => {
    const { admission, failures } = new AdmissionFixture(3);
    for (const peer of [2, 3]) admission.onReport(replicaId(peer), [own()]);
    for (const peer of [2, 2]) admission.onRemoved(replicaId(peer), 'replica 1 was removed');
    expect(failures).to.deep.equal([]);
    admission.onRemoved(replicaId(3), 'replica 1 was removed');
    expect(failures[0]).to.be.instanceOf(RemovedFromCluster);
  });

  it('does not stop a replica for the refusal of a peer that has recorded it', () => {
    const { admission, failures } = new AdmissionFixture(3);
    admission.onReport(replicaId(2), [own()]);
    for (const peer of [2, 3]) admission.onForeign(replicaId(peer), 'its engine is paxos');
    expect(failures).to.deep.equal([]);
  });
});

describe('whether a replica awaits the other founders', () => {
  it('holds from when it has asked all peers until enough have recorded it', async () => {
    const fixture = await new AdmissionFixture(3).start();
    await fixture.responded(2);
    expect(fixture.admission.awaitsFounders).to.equal(false);
    await fixture.failed(3);
    expect(fixture.admission.awaitsFounders).to.equal(true);
    await fixture.responded(3);
    expect(fixture.admission.awaitsFounders).to.equal(false);
  });

  it('does not hold for an empty directory in an existing cluster', async () => {
    const fixture = await new AdmissionFixture(3).start();
    await fixture.responded(2, [own({ incarnation: incarnation('earlier') })]);
    await fixture.failed(3);
    expect(fixture.admission.awaitsFounders).to.equal(false);
  });
});
