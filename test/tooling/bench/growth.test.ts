import { expect } from 'chai';
import { faultsOf, noCounts, windowCount, type Window } from '../../../bench/endurance/growth.js';
import type { Resources } from '../../../bench/systems/usage.js';

describe('the check for growth', () => {
  const follower = { anonymousBytes: 100 << 20, descriptors: 40, files: 12, fileBytes: 300 << 20 };
  const leader = { ...follower, anonymousBytes: 150 << 20 };
  const counts = { ...noCounts(), updates: 9, compactions: 1, leases: 2, watches: 2, connections: 2 };
  const windowOf = (...replicas: Resources[]): Window => ({
    endMinutes: 1,
    samples: replicas.map((resources) => [resources]),
    counts,
  });
  const steady = windowOf(leader, follower, follower);
  const endingWith = (last: Window) => [...new Array<Window>(windowCount - 1).fill(steady), last];

  it('accepts the warm-up, a new leader, timeouts and a short peak', () => {
    const small = { anonymousBytes: 1, descriptors: 1, files: 1, fileBytes: 1 };
    const windows = endingWith({
      endMinutes: 1,
      samples: [[follower], [leader], [follower, { ...leader, descriptors: 900 }, follower]],
      counts: { ...counts, timeouts: 5, elections: 1 },
    }).fill(windowOf(small, small, small), 0, 3);
    expect(faultsOf(windows)).to.deep.equal([]);
  });

  it('reports each resource that grows, also at a follower that stays below the leader', () => {
    const grown = { anonymousBytes: 112 << 20, descriptors: 45, files: 15, fileBytes: 340 << 20 };
    expect(faultsOf(endingWith(windowOf(leader, grown, follower)))).to.deep.equal([
      'growth of anonymous MiB: from 100/100/150 to 100/112/150',
      'growth of descriptors: from 40/40/40 to 40/40/45',
      'growth of data files: from 12/12/12 to 12/12/15',
      'growth of MiB of files: from 300/300/300 to 300/300/340',
    ]);
  });

  it('fails if a part of the load has stopped', () => {
    expect(faultsOf(endingWith({ ...steady, counts: { ...counts, watches: 0 } }))).to.deep.equal([
      'no watches in a window that is compared',
    ]);
  });
});
