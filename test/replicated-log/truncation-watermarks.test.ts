import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  TruncationWatermarks,
  type TruncationWatermark,
} from '../../src/replicated-log/truncation-watermarks.js';
import { idsOf, watermarkOf } from '../support/registries.js';

const members = idsOf(1, 2, 7);

describe('TruncationWatermarks', () => {
  it('keeps every slot until all members have reported', () => {
    const map = new TruncationWatermarks(members);
    expect(map.min()).to.equal(0);
    map.merge(watermarkOf(1, 5));
    map.merge(watermarkOf(2, 9));
    expect(map.min()).to.equal(0);
    map.merge(watermarkOf(7, 3));
    expect(map.min()).to.equal(4);
  });

  it('stores only higher watermarks', () => {
    const map = new TruncationWatermarks(members);
    expect(map.merge(watermarkOf(1, 5))).to.equal(true);
    expect(map.merge(watermarkOf(1, 5))).to.equal(false);
    expect(map.merge(watermarkOf(1, 4))).to.equal(false);
    expect(map.merge(watermarkOf(1, undefined))).to.equal(false);
    expect(map.throughOf(members[0]!)).to.equal(5);
    expect(map.merge(watermarkOf(1, 6))).to.equal(true);
    expect(map.throughOf(members[0]!)).to.equal(6);
  });

  it('does not need released slots again when a member joins that is behind', () => {
    const map = new TruncationWatermarks(members);
    for (const id of [1, 2, 7]) map.merge(watermarkOf(id, 9));
    map.setMembers(idsOf(1, 2, 8));
    map.merge(watermarkOf(8, 4));
    expect(map.min()).to.equal(10);
    for (const id of [1, 2, 8]) map.merge(watermarkOf(id, 12));
    expect(map.min()).to.equal(13);
  });

  it('distinguishes slot 0 from no slot', () => {
    const map = new TruncationWatermarks(members);
    for (const id of [1, 2, 7]) expect(map.merge(watermarkOf(id, 0))).to.equal(true);
    expect(map.min()).to.equal(1);
  });

  it('ignores replicas that are not members', () => {
    const map = new TruncationWatermarks(members);
    expect(map.merge(watermarkOf(3, 100))).to.equal(false);
    expect(map.entries()).to.deep.equal([]);
    expect(map.throughOf(idsOf(3)[0]!)).to.equal(undefined);
  });

  it('keeps the incarnation of the reporting replica', () => {
    const map = new TruncationWatermarks(members);
    map.merge(watermarkOf(2, 9));
    expect(map.entries()).to.deep.equal([watermarkOf(2, 9)]);
  });

  it('notifies listeners of higher watermarks only', () => {
    const map = new TruncationWatermarks(members);
    const mins: number[] = [];
    map.onAdvance(() => mins.push(map.min()));
    map.merge(watermarkOf(1, 5));
    map.merge(watermarkOf(2, 9));
    map.merge(watermarkOf(1, 4));
    map.merge(watermarkOf(3, 9));
    map.merge(watermarkOf(7, 3));
    expect(mins).to.deep.equal([0, 0, 4]);
  });

  it('does not depend on the order or the repetition of reports', async () => {
    const reports: fc.Arbitrary<TruncationWatermark[]> = fc.array(
      fc
        .tuple(fc.constantFrom(1, 2, 3, 7), fc.option(fc.nat(50), { nil: undefined }))
        .map(([replica, through]) => watermarkOf(replica, through)),
      { maxLength: 30 },
    );
    /** Reference model: computes the minimum from the whole history. */
    const naiveMin = (history: readonly TruncationWatermark[]): number => {
      const nextOf = members.map((member) => {
        const throughs = history
          .filter(({ replica }) => replica === member)
          .map(({ through }) => through ?? -1);
        return Math.max(-1, ...throughs) + 1;
      });
      return nextOf.sort((left, right) => left - right)[0]!;
    };
    await fc.assert(
      fc.property(reports, reports, (first, second) => {
        const map = new TruncationWatermarks(members);
        let last = map.min();
        for (const entry of [...first, ...second, ...first]) {
          map.merge(entry);
          expect(map.min()).to.be.at.least(last);
          last = map.min();
        }
        const reversed = new TruncationWatermarks(members);
        for (const entry of [...second, ...first].reverse()) reversed.merge(entry);
        expect(map.min()).to.equal(naiveMin([...first, ...second]));
        expect(reversed.min()).to.equal(map.min());
      }),
    );
  });
});
