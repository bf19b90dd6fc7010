import { expect } from 'chai';
import { unjoinedText } from '../../src/replica/shards/local-group.js';
import { stateVersions } from '../../src/state/versions.js';
import { mayFail } from '../../src/status/quorum.js';
import type { ReachableStatus } from '../../src/status/report.js';
import { isOutage, summarize } from '../../src/status/summary.js';
import { peerReport, replicaReport } from '../cli/replica-report.js';

const storage = {
  bootCounter: 1,
  durableLsn: 1,
  logBytes: 1,
  snapshotThrough: null,
  snapshotBytes: 0,
  hasSpace: true,
};
const full = { storage: { ...storage, hasSpace: false }, trouble: 'the disk is full' };
const isolated = { serving: false, trouble: 'no contact with a majority of the replicas' };
const slowReads = { serving: false, trouble: 'linearizable reads take longer than 5.2 s' };

const trial = {
  lagRevisions: 0,
  contactMsAgo: 0,
  provenRevision: 7,
  mismatches: 0,
  imports: 1,
  takenOver: false,
  failedComparisons: 0,
};

interface Shape {
  voters?: number;
  learners?: number;
  down?: number[];
  cuts?: string[];
  all?: Partial<ReachableStatus>;
  each?: Record<number, Partial<ReachableStatus>>;
}

function cluster({
  voters = 3,
  learners = 0,
  down = [],
  cuts = [],
  all,
  each = {},
}: Shape): ReachableStatus[] {
  const ids = Array.from({ length: voters + learners }, (_, index) => index + 1);
  const isSilent = (a: number, b: number) => down.includes(b) || cuts.includes([a, b].sort().join('-'));
  return ids
    .filter((id) => !down.includes(id))
    .map((id) =>
      replicaReport(id, {
        storage,
        leader: { id: 1, ballot: '1.1', phase: '', lateHeartbeats: 0, longestStallMs: 0 },
        voters: { ...replicaReport(1).voters!, ids: ids.slice(0, voters) },
        peers: ids.map((peer) =>
          peerReport(peer, isSilent(id, peer) ? { inContact: false, lastHeardMsAgo: 12_000 } : {}),
        ),
        ...all,
        ...each[id],
      }),
    );
}

const server = (id: number, backup: string | null = '127.0.0.1:7102') =>
  replicaReport(id, {
    peers: [],
    voters: null,
    view: {
      viewService: 'v:1',
      viewNumber: 2,
      primary: '127.0.0.1:7101',
      backup,
      acknowledged: true,
      role: '',
    },
  });

const cases: [name: string, answers: ReachableStatus[], start: string][] = [
  [
    'a healthy cluster',
    cluster({}),
    'ok: 3 of 3 replicas are serving. The cluster can tolerate one failure. No action is needed.',
  ],
  [
    'a single replica',
    cluster({ voters: 1 }),
    'ok: 1 of 1 replica is serving. The cluster cannot tolerate a failure. No action',
  ],
  [
    'a group that waits to be added',
    cluster({ all: { trouble: unjoinedText } }),
    'warning: 3 of 3 replicas are serving. The cluster can tolerate one failure. Replica 1: this group waits',
  ],
  [
    'a replica that is too far behind for reads',
    cluster({
      each: {
        3: { ...slowReads, applied: 0, peers: [1, 2, 3].map((id) => peerReport(id, { applied: 1000 })) },
      },
    }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3: linearizable reads take longer',
  ],
  [
    'slow reads at all replicas',
    cluster({ all: slowReads }),
    'critical: The cluster is unavailable. Replica 1: linearizable reads take longer than 5.2 s. If this lasts',
  ],
  [
    'a slow member',
    cluster({ each: { 1: { peers: [peerReport(1), peerReport(2), peerReport(3, { slowCause: 'cpu' })] } } }),
    'warning: 3 of 3 replicas are serving. The cluster can tolerate one failure. Replica 3 responds more slowly than the others. Its process gets too little CPU time.',
  ],
  ['repeated endpoints', [...cluster({}), ...cluster({})], 'ok: 3 of 3'],
  ['no answer', [], 'critical: No replica is responding.'],
  [
    'a stopped voter',
    cluster({ down: [3] }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3 has not responded for 12 s. Restart it with its data directory. If the directory is lost, run: `synod member replace 3`',
  ],
  [
    'a stopped voter that is being replaced',
    cluster({
      learners: 1,
      down: [3],
      all: {
        voters: { ...replicaReport(1).voters!, ids: [1, 2, 4], joining: [4], leaving: [3], settled: false },
      },
    }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3 has not responded for 12 s. It is being removed.',
  ],
  [
    'a stopped voter in memory',
    cluster({ down: [3], all: { storage: null } }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3 has not responded for 12 s. An in-memory replica cannot',
  ],
  [
    'a learner',
    cluster({ learners: 1 }),
    'ok: 3 of 3 replicas are serving. The cluster can tolerate one failure. No action is needed. Not voting: replica 4.',
  ],
  [
    'a stopped learner',
    cluster({ learners: 1, down: [4] }),
    'warning: 3 of 3 replicas are serving. The cluster can tolerate one failure. Replica 4 has not',
  ],
  [
    'voters that only their peers reach',
    cluster({}).slice(0, 1),
    'warning: At least 1 of 3 replicas is serving. Replicas 2 and 3 are unreachable from here',
  ],
  [
    'a lost majority, which learners do not replace',
    cluster({ voters: 5, learners: 2, down: [1, 2, 3], all: isolated }),
    'critical: The cluster is unavailable. Only 2 of 5 replicas are responding; a majority is 3. Restart one of replicas 1, 2 and 3 with',
  ],
  [
    'a split network',
    cluster({ cuts: ['1-2', '1-3', '2-3'], all: isolated }),
    'critical: The cluster is unavailable. 3 of 3 replicas are running, but no 2',
  ],
  [
    'an isolated voter',
    cluster({ cuts: ['1-3', '2-3'], each: { 3: isolated } }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3 cannot reach the leader, replica 1.',
  ],
  [
    'an isolated voter without leaders',
    cluster({ cuts: ['1-3', '2-3'], all: { leader: null }, each: { 3: isolated } }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3 cannot reach a majority.',
  ],
  [
    'a cut between followers',
    cluster({ cuts: ['2-3'] }),
    'warning: 3 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 2 cannot reach replica 3.',
  ],
  [
    'an election',
    cluster({ down: [1], all: { serving: false, trouble: 'no leader that can commit' } }),
    'warning: A leader election is in progress.',
  ],
  [
    'an election that needs a voter that is stuck',
    cluster({
      down: [2],
      all: { serving: false, trouble: 'no leader that can commit' },
      each: {
        3: {
          peers: [
            peerReport(1, { behindMs: 42_000 }),
            peerReport(2, { inContact: false, lastHeardMsAgo: 9000 }),
            peerReport(3),
          ],
        },
      },
    }),
    'critical: The cluster is unavailable. Replica 1 has been behind the others for 42 s',
  ],
  [
    'a voter that is stuck, and blames the leader for its failed calls',
    cluster({
      each: {
        1: {
          peers: [peerReport(1), peerReport(2), peerReport(3, { unreachableReason: 'host:7203 (closed)' })],
        },
        3: { peers: [peerReport(1, { behindMs: 8000 }), peerReport(2), peerReport(3)] },
      },
    }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 1 has been behind the others for 8 s',
  ],
  [
    'a voter that cannot follow the leader of the others',
    cluster({ each: { 3: { serving: false, trouble: 'no leader that can commit' } } }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3: no leader',
  ],
  ...[
    'its clock is 80 s ahead of the majority of the voters. Set the clock',
    'the clocks of the voters differ by 80 s, and no majority agrees on the time. Set the clocks',
    'it refuses calls that state their start until 2030-01-02T00:00:00.000Z',
  ].map((trouble): (typeof cases)[number] => [
    `a replica that reports: ${trouble}`,
    cluster({ each: { 2: { trouble } } }),
    `warning: 3 of 3 replicas are serving. The cluster can tolerate one failure. Replica 2: ${trouble}.`,
  ]),
  [
    'a full disk',
    cluster({ each: { 2: full } }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 2 has a full disk',
  ],
  [
    'a full disk and a stopped voter',
    cluster({ down: [3], each: { 2: full } }),
    'critical: The cluster is read-only: disks are full. Free up disk space on replica 2.',
  ],
  [
    'a damaged log',
    cluster({ each: { 2: { trouble: 'its log is damaged' } } }),
    'warning: 3 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 2: its log is damaged.',
  ],
  [
    'a voter that catches up',
    cluster({ each: { 2: { peers: [1, 2, 3].map((id) => peerReport(id, { applied: 9000 })) } } }),
    'ok: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 2 is catching up.',
  ],
  [
    'a catch-up that does not end',
    cluster({
      each: {
        1: { peers: [peerReport(1), peerReport(2, { behindMs: 42_000 }), peerReport(3)] },
        2: { peers: [1, 2, 3].map((id) => peerReport(id, { applied: 9000 })) },
      },
    }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 2 has been behind the others for 42 s.',
  ],
  [
    'a voter that is stuck a single slot behind, and has not noticed',
    cluster({ each: { 1: { peers: [peerReport(1), peerReport(2, { behindMs: 6000 }), peerReport(3)] } } }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 2 has been behind the others for 6 s.',
  ],
  [
    'a voter that stays behind, and whose own status is too long for its link',
    cluster({ all: { peers: [peerReport(1), peerReport(2), peerReport(3, { behindMs: 6000 })] } }).slice(
      0,
      2,
    ),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3 has been behind the others for 6 s.',
  ],
  [
    'a diverged voter, whose last Hello has reached only one peer',
    cluster({
      down: [3],
      each: {
        1: { peers: [peerReport(1), peerReport(2), peerReport(3, { inContact: false, diverged: true })] },
      },
    }),
    'warning: 2 of 3 replicas are serving. The cluster cannot tolerate another failure. Replica 3 has stopped, because its state differs',
  ],
  [
    'a trial that cannot compare',
    cluster({ all: { trial: { ...trial, failedComparisons: 1 } } }),
    'warning:',
  ],
  [
    'two clusters',
    cluster({ each: { 2: { clusterId: 'other' } } }),
    'critical: The replicas belong to different clusters.',
  ],
  [
    'primary and backup',
    [server(1), server(2), server(3)],
    'ok: The primary and its backup are serving. The cluster can tolerate one failure.',
  ],
  [
    'a primary alone',
    [server(1, null)],
    'warning: The primary is serving without a backup. The cluster cannot tolerate another failure. Start another',
  ],
  [
    'a backup alone',
    [server(2)],
    'critical: The cluster is unavailable. The primary, 127.0.0.1:7101, is not responding. The backup takes',
  ],
];

describe('the summary of a cluster', () => {
  for (const [name, answers, start] of cases) {
    it(`describes ${name}`, () => {
      const { severity, headline, tolerance, detail } = summarize(answers);
      const text = [`${severity}:`, headline, tolerance, detail].filter(Boolean).join(' ');
      expect(text.slice(0, start.length)).to.equal(start);
    });
  }

  describe('during a move', () => {
    const closed = { trouble: 'closed to clients until `synod migrate` completes' };
    const inPhase = (phase: string, loss: string | null = null) => ({ move: { phase, loss } });
    const ofTrial = (change: object) => ({ ...closed, ...inPhase('trial'), trial: { ...trial, ...change } });
    const loss = 'etcd has accepted the revisions 8 to 12';
    const steps: [name: string, all: Partial<ReachableStatus>, severity: string, step: RegExp][] = [
      ['waiting relays', { ...closed, ...inPhase('waiting') }, 'warning', /`synod migrate --follow`/],
      ['an import', { ...closed, ...inPhase('importing') }, 'warning', /Start the changeover/],
      ['a new trial', ofTrial({ provenRevision: null }), 'ok', /Wait for the first comparison/],
      ['a healthy trial', ofTrial({}), 'ok', /`synod migrate --fence`/],
      ['a stalled trial', ofTrial({ contactMsAgo: 90_000 }), 'warning', /90 s.*start it again/],
      ['a mismatch', ofTrial({ mismatches: 1, contactMsAgo: 90_000 }), 'warning', /do not move/],
      ['a fence', { ...ofTrial({ takenOver: true }), ...inPhase('fencing') }, 'warning', /Do not disarm/],
      ['an abort', { ...ofTrial({}), ...inPhase('aborted') }, 'warning', /aborted.*`synod migrate --abort`/],
      ['the hold', inPhase('holding'), 'warning', /`synod migrate --confirm`/],
      [
        'a loss',
        inPhase('holding', loss),
        'warning',
        /8 to 12.*copy what is missing.*--confirm --accept-loss`/,
      ],
      ['a freeze', { ...closed, ...inPhase('frozen') }, 'warning', /Restore.*`synod migrate-back --abort`/],
      ['the handover', { ...closed, ...inPhase('handed-over') }, 'warning', /Direct the clients to etcd/],
    ];
    for (const [name, all, severity, step] of steps)
      it(`names the step after ${name}, also beside another finding`, () => {
        const summary = summarize(cluster({ all }));
        expect(summary.detail).to.match(step);
        expect([summary.severity, summary.mayFail]).to.deep.equal([severity, 1]);
        expect(isOutage(summary)).to.equal(false);
        expect(summary.headline.includes('serving')).to.equal(all.trouble === undefined);
        const degraded = summarize(cluster({ all, down: [3] }));
        expect(degraded.detail).to.match(step).and.include('`synod member replace 3`');
        const peers = [1, 2, 3].map((id) => peerReport(id, { applied: 100_000 }));
        const lagging = summarize(cluster({ all, each: { 2: { applied: 0, peers } } }));
        expect(lagging.detail).to.match(step).and.include('catching up').and.not.include('No action');
      });

    it('believes the newest replica', () => {
      const detailOf = (each: Shape['each'] & object) =>
        summarize(cluster({ all: { ...inPhase('holding'), applied: 5 }, each })).detail;
      expect(detailOf({ 2: { ...inPhase('none'), applied: 6 } })).to.equal('No action is needed.');
      expect(detailOf({ 2: { ...inPhase('none'), applied: 4 } })).to.include('--confirm');
    });
  });

  it('is an outage exactly if no write can succeed', () => {
    for (const [name, answers, start] of cases)
      expect(isOutage(summarize(answers)), name).to.equal(/^critical|election/.test(start));
  });

  describe('during an upgrade', () => {
    const old = { version: '0.8.0', maxStateVersion: 18, stateVersion: 18 };
    const upgraded = { version: '0.9.0', maxStateVersion: 19, stateVersion: 18 };
    const holding = { ...upgraded, holdsStateVersion: true };

    it('names the releases, and what the older one holds back', () => {
      const { severity, detail, upgrade } = summarize(cluster({ all: upgraded, each: { 3: old } }));
      expect([severity, detail]).to.deep.equal(['ok', '']);
      expect(upgrade)
        .to.include('The releases differ: 0.9.0 on replicas 1 and 2, 0.8.0 on replica 3.')
        .and.include('It rises a day after all members run a release that supports 19,')
        .and.include('oldest history');
    });

    it('names the commits of builds with one version', () => {
      expect(summarize(cluster({ each: { 3: { commit: '4567cdef' } } })).upgrade).to.equal(
        'The releases differ: 0.5.0 (0123abcd) on replicas 1 and 2, 0.5.0 (4567cdef) on replica 3.',
      );
    });

    it('names the replicas that hold the state version, also beside a problem', () => {
      const { detail, upgrade } = summarize(cluster({ all: upgraded, down: [3], each: { 2: holding } }));
      expect(detail).to.include('Replica 3 has not responded');
      expect(upgrade)
        .to.match(/`--hold-state-version` on replica 2 keeps it until you run `synod finish-upgrade`/)
        .and.include('oldest history')
        .and.not.include('access file');
    });

    it('says when the state version rises, what waits for it, and how to raise it now, without a warning', () => {
      const { maximum } = stateVersions;
      for (const [stateVersionRisesInMs, delay] of [
        [86_000_000, 'about 24 hours'],
        [5_400_000, 'about 90 minutes'],
        [0, 'a moment'],
      ] as const) {
        const all = { stateVersion: maximum - 1, maxStateVersion: maximum, stateVersionRisesInMs };
        const { severity, upgrade } = summarize(cluster({ all }));
        expect(severity).to.equal('ok');
        expect(upgrade)
          .to.include(`It rises to ${maximum} in ${delay} if all members keep running.`)
          .and.match(/run `synod finish-upgrade`\. Not available yet: (?!what)\w.*\.$/);
      }
    });

    it('names the release that can still run, because an earlier one may have been the previous', () => {
      expect(summarize(cluster({ all: upgraded })).upgrade).to.match(
        /^State version 18 is active, so these replicas can still run release 0\.8\.0, but no earlier one\. /,
      );
    });

    it('says nothing if the flag holds nothing back', () => {
      const { detail, upgrade } = summarize(cluster({ all: { ...holding, stateVersion: 19 } }));
      expect([detail, upgrade]).to.deep.equal(['No action is needed.', '']);
    });

    it('names only the releases of primary-backup, which never raises its version', () => {
      const { upgrade } = summarize([
        { ...server(1), ...old },
        { ...server(2), ...upgraded },
      ]);
      expect(upgrade).to.equal('The releases differ: 0.8.0 on 127.0.0.1:7101, 0.9.0 on 127.0.0.1:7102.');
    });
  });

  it('counts the failures that any choice of voters survives', () => {
    const five = [1, 2, 3, 4, 5];
    expect(mayFail(five, 3, () => true)).to.equal(2);
    expect(
      mayFail(five, 3, (a, b) => a + b !== 3),
      'one cut',
    ).to.equal(2);
    expect(
      mayFail(five, 3, (a, b) => [1, 4].includes(Math.abs(a - b))),
      'ring',
    ).to.equal(1);
    expect(
      mayFail(five, 3, (a, b) => a === 1 || b === 1),
      'star',
    ).to.equal(0);
    expect(mayFail(five, 3, () => false)).to.equal(-1);
    expect(
      mayFail([...Array(17).keys()], 9, (a, b) => a * b > 0),
      'one of many isolated',
    ).to.equal(7);
  });
});
