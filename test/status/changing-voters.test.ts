import { expect } from 'chai';
import { membersIn, membersText } from '../../src/cli/member/members.js';
import { mainProblems } from '../../src/cli/status/table.js';
import { membersOf } from '../../src/status/members.js';
import type { ReachableStatus, VotersReport } from '../../src/status/report.js';
import { summarize } from '../../src/status/summary.js';
import { peerReport, replicaReport } from '../cli/replica-report.js';

type Change = Pick<VotersReport, 'ids' | 'joining' | 'leaving'>;

const promotion: Change = { ids: [1, 2, 3], joining: [3], leaving: [] };
const replacement: Change = { ids: [1, 2, 4], joining: [4], leaving: [3] };
const removal: Change = { ids: [1, 2], joining: [], leaving: [3] };

/** The reports of the running members while the change is not settled. */
function reportsDuring(change: Change, down: number[] = [], serving = true): ReachableStatus[] {
  const ids = [...change.ids, ...change.leaving].sort((one, other) => one - other);
  const peers = ids.map((id) =>
    peerReport(id, down.includes(id) ? { inContact: false, lastHeardMsAgo: 12_000 } : {}),
  );
  const voters = { ...replicaReport(1).voters!, ...change, settled: false };
  return ids.filter((id) => !down.includes(id)).map((id) => replicaReport(id, { peers, voters, serving }));
}

describe('a change of the voters that is not settled', () => {
  const cases = [
    ['a promotion', reportsDuring(promotion), 'voter voter learner'],
    ['the replacement of a lost voter', reportsDuring(replacement, [3]), 'voter voter leaving learner'],
    ['a removal', reportsDuring(removal), 'voter voter leaving'],
  ] as const;

  for (const [name, reports, parts] of cases) {
    it(`promises no tolerance in the member list during ${name}`, () => {
      const list = membersIn(reports)!;
      expect(list.members.map(({ part }) => part).join(' ')).to.equal(parts);
      expect(membersText(list)).to.include('tolerates no');
    });

    it(`promises no tolerance in the status during ${name}`, () => {
      const areVoters = parts.split(' ').map((part) => part !== 'learner');
      expect(membersOf(reports).map(({ isVoter }) => isVoter)).to.deep.equal(areVoters);
      expect(summarize(reports).mayFail).to.equal(0);
    });
  }

  it('is an outage without a majority of the former voters', () => {
    const { state, detail } = summarize(reportsDuring(promotion, [1], false));
    expect(state).to.equal('no-majority');
    expect(detail).to.include('Only 1 of 2');
  });
});

describe('a message that has arrived at the wrong replica', () => {
  /** The problems while the last message of replica 2 to reach replica 4 was one for another replica. */
  function problemsAfter(to: number, reports: ReachableStatus[]): string[] {
    const refusal = `message for replica ${to} arrived at replica 4`;
    const withRefusal = (report: ReachableStatus) => ({
      ...report,
      peers: report.peers.map((peer) => (peer.id === 2 ? { ...peer, refusal } : peer)),
    });
    return mainProblems(reports.map((report) => (report.id === 4 ? withRefusal(report) : report)));
  }
  const leader = { id: 1, ballot: '3.1', phase: 'following', lateHeartbeats: 0, longestStallMs: 0 };
  const replaced = reportsDuring({ ids: [1, 2, 4], joining: [], leaving: [] }).map((report) => ({
    ...report,
    leader,
  }));

  it('is no problem if its receiver has been replaced', () => {
    expect(problemsAfter(3, replaced)).to.deep.equal([]);
  });

  it('is a problem if only a replica has answered that may not know its receiver yet', () => {
    expect(problemsAfter(5, replaced.slice(-1))).to.have.length(1);
  });

  it('is a problem if its receiver is a member', () => {
    expect(problemsAfter(1, replaced)).to.have.length(1);
  });
});
