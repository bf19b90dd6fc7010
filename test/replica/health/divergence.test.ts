import { expect } from 'chai';
import { DivergenceDetector, type CheckpointMismatch } from '../../../src/replica/health/divergence.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { fixedEpochs } from '../../../src/replicated-log/membership.js';

const digestOf = (text: string): Uint8Array => Buffer.from(text);

/** The detector of replica 1 of `memberCount`, with the mismatches it reports. */
class DetectorFixture {
  readonly mismatches: CheckpointMismatch[] = [];
  readonly checkpoints: DivergenceDetector;

  constructor(memberCount: number) {
    this.checkpoints = new DivergenceDetector({
      me: replicaId(1),
      epochs: fixedEpochs(Array.from({ length: memberCount }, (_, index) => replicaId(index + 1))),
      onMismatch: (mismatch) => this.mismatches.push(mismatch),
    });
  }

  passed(slot: number, digest: string): void {
    this.checkpoints.recordOwn({ slot, digest: digestOf(digest) });
  }

  report(peer: number, slot: number, digest: string): void {
    this.checkpoints.recordPeer(replicaId(peer), { slot, digest: digestOf(digest) });
  }

  get agreedSlot(): number | undefined {
    return this.checkpoints.agreed?.slot;
  }
}

describe('the divergence detector', () => {
  it('agrees on a checkpoint once a majority that includes this replica shares its digest', () => {
    const three = new DetectorFixture(3);
    three.passed(1024, 'same');
    expect(three.agreedSlot, 'alone').to.equal(undefined);
    three.report(2, 1024, 'same');
    expect(three.agreedSlot).to.equal(1024);
    expect(three.checkpoints.agreed?.digest).to.deep.equal(digestOf('same'));
    const five = new DetectorFixture(5);
    five.passed(1024, 'same');
    five.report(2, 1024, 'same');
    expect(five.agreedSlot, 'two of five').to.equal(undefined);
    five.report(2, 1024, 'same');
    expect(five.agreedSlot, 'a repeated report counts once').to.equal(undefined);
    five.report(5, 1024, 'same');
    expect(five.agreedSlot).to.equal(1024);
    expect([...three.mismatches, ...five.mismatches]).to.deep.equal([]);
  });

  it('counts each checkpoint once, by its result', () => {
    const three = new DetectorFixture(3);
    for (const slot of [1024, 2048]) {
      three.passed(slot, 'own');
      for (const peer of [2, 3, 3]) three.report(peer, slot, slot === 1024 ? 'own' : `of ${peer}`);
    }
    expect(three.checkpoints.checks).to.deep.equal({ agreed: 1, mismatch: 1 });
  });

  it('agrees at once if there is only one member', () => {
    const alone = new DetectorFixture(1);
    alone.passed(1024, 'any');
    expect(alone.agreedSlot).to.equal(1024);
  });

  it('reports once that this replica differs from a majority, and agrees on no such checkpoint', () => {
    const three = new DetectorFixture(3);
    three.passed(1024, 'mine');
    three.report(2, 1024, 'theirs');
    expect(three.mismatches, 'one peer is no majority').to.deep.equal([]);
    three.report(3, 1024, 'theirs');
    three.report(3, 1024, 'theirs');
    three.passed(2048, 'mine');
    three.report(2, 2048, 'theirs');
    three.report(3, 2048, 'theirs');
    expect(three.mismatches).to.deep.equal([{ kind: 'diverged', slot: 1024 }]);
    expect(three.agreedSlot).to.equal(undefined);
  });

  it('reports nothing if another replica differs', () => {
    const three = new DetectorFixture(3);
    three.report(3, 1024, 'wrong');
    three.passed(1024, 'same');
    three.report(2, 1024, 'same');
    expect(three.mismatches).to.deep.equal([]);
    expect(three.agreedSlot).to.equal(1024);
  });

  it('reports a checkpoint without a majority once, after all members have reported', () => {
    const three = new DetectorFixture(3);
    three.passed(1024, 'a');
    three.report(2, 1024, 'b');
    expect(three.mismatches, 'the third member may still decide').to.deep.equal([]);
    three.report(3, 1024, 'c');
    three.report(2, 1024, 'b');
    expect(three.mismatches).to.deep.equal([{ kind: 'no-majority', slot: 1024 }]);
    three.passed(2048, 'a');
    three.report(2, 2048, 'b');
    three.report(3, 2048, 'c');
    expect(three.mismatches.map(({ slot }) => slot)).to.deep.equal([1024, 2048]);
    expect(three.agreedSlot).to.equal(undefined);
  });

  it('finds no majority in two halves', () => {
    for (const digests of [['b'], ['a', 'b', 'b']]) {
      const even = new DetectorFixture(digests.length + 1);
      even.passed(1024, 'a');
      digests.forEach((digest, index) => even.report(index + 2, 1024, digest));
      expect(even.mismatches).to.deep.equal([{ kind: 'no-majority', slot: 1024 }]);
    }
  });

  it('reports a divergence also after a checkpoint without a majority', () => {
    const three = new DetectorFixture(3);
    three.passed(1024, 'mine');
    three.passed(2048, 'mine');
    three.report(2, 2048, 'b');
    three.report(3, 2048, 'c');
    three.report(2, 1024, 'theirs');
    three.report(3, 1024, 'theirs');
    expect(three.mismatches).to.deep.equal([
      { kind: 'no-majority', slot: 2048 },
      { kind: 'diverged', slot: 1024 },
    ]);
  });

  it('marks a checkpoint as disputed if a majority reported but shares no digest, until a later one is agreed', () => {
    const five = new DetectorFixture(5);
    five.passed(1024, 'a');
    five.report(2, 1024, 'b');
    expect(five.checkpoints.disputed, 'two of five have reported').to.equal(undefined);
    five.report(3, 1024, 'a');
    expect(five.checkpoints.disputed).to.equal(1024);
    expect(five.mismatches, 'two members may still decide').to.deep.equal([]);
    five.report(4, 1024, 'a');
    expect(five.checkpoints.disputed).to.equal(undefined);
    for (const [peer, digest] of [
      [1, 'a'],
      [2, 'b'],
      [3, 'c'],
    ] as const) {
      if (peer === 1) five.passed(2048, digest);
      else five.report(peer, 2048, digest);
    }
    expect(five.checkpoints.disputed).to.equal(2048);
    five.passed(3072, 'a');
    for (const peer of [2, 3]) five.report(peer, 3072, 'a');
    expect(five.checkpoints.disputed).to.equal(undefined);
  });

  it('disputes nothing without reports of peers', () => {
    const three = new DetectorFixture(3);
    three.passed(1024, 'mine');
    expect(three.checkpoints.disputed).to.equal(undefined);
  });

  it('keeps reports of faster peers until this replica reaches the checkpoint', () => {
    const three = new DetectorFixture(3);
    three.report(2, 1024, 'theirs');
    three.report(2, 2048, 'later');
    three.report(3, 1024, 'theirs');
    expect(three.mismatches).to.deep.equal([]);
    three.passed(1024, 'mine');
    expect(three.mismatches).to.deep.equal([{ kind: 'diverged', slot: 1024 }]);
  });

  it('compares slower peers with its own earlier checkpoints', () => {
    const three = new DetectorFixture(3);
    for (const slot of [1024, 2048, 3072]) three.passed(slot, `state ${slot}`);
    three.report(2, 2048, 'state 2048');
    expect(three.agreedSlot).to.equal(2048);
    three.report(3, 1024, 'state 1024');
    expect(three.agreedSlot).to.equal(2048);
    three.report(3, 3072, 'state 3072');
    expect(three.agreedSlot).to.equal(3072);
    expect(three.checkpoints.latest?.slot).to.equal(3072);
  });

  it('drops reports older than 64 checkpoints', () => {
    const three = new DetectorFixture(3);
    for (let checkpoint = 1; checkpoint <= 66; checkpoint += 1) three.passed(1024 * checkpoint, 'same');
    three.report(2, 1024 * 2, 'same');
    expect(three.agreedSlot, 'the second of 66').to.equal(undefined);
    three.report(2, 1024 * 3, 'same');
    expect(three.agreedSlot, 'the third').to.equal(1024 * 3);
  });
});
