/** Something that one release offered, and that cannot be served together with a later release. The later release stands. */
export interface Contradiction {
  readonly release: string;
  readonly reason: string;
  /** What surface.test.ts reports for it. Empty if descriptions do not show it. */
  readonly findings: readonly string[];
}

/** Add an entry only if two releases contradict each other, and give the step for programs on the upgrade page. */
export const contradictions: readonly Contradiction[] = [
  {
    release: '489e8bd',
    reason: 'The default engine was paxos, and is omnipaxos in 6a70997. A data directory keeps its engine.',
    findings: ['dev', 'serve', 'snapshot restore'].map(
      (name) => `synod ${name} --engine defaults to "paxos"`,
    ),
  },
  {
    release: '489e8bd',
    reason: 'Servers listened anywhere without TLS. 6a70997 refuses that beyond loopback without --insecure.',
    findings: [],
  },
  {
    release: '489e8bd',
    reason:
      'Replicas used one port each. In 6a70997, `dev` also uses those 100 above, and `serve` the one 100 below.',
    findings: [],
  },
  {
    release: '489e8bd',
    reason: 'A Logger received (message, fields), and receives (event, message, fields) in 6a70997.',
    findings: ['debug', 'info', 'warn', 'error'].map(
      (level) => `Logger.${level}(parameter 2) can now be string`,
    ),
  },
  {
    release: '489e8bd',
    reason: 'The ballot of the leader in a status was text, and is an object or undefined in 6a70997.',
    findings: ['LeaderStatus.ballot can now be an object', 'LeaderStatus.ballot can now be undefined'],
  },
  {
    release: '489e8bd',
    reason:
      'The address of a peer was its only one. In 6a70997 it is the one for clients, and undefined until the peer has sent it. With the ' +
      'options of 489e8bd it is still never undefined, but the type allows that.',
    findings: ['PeerStatus.address can now be undefined'],
  },
  {
    release: '489e8bd',
    reason:
      'A message of the kind "behind" has the kind "compacted" in 6a70997. Peers accept both, and send the latter.',
    findings: [
      'Enveloped#3.body is no longer kind "behind"',
      'Enveloped#5.body is no longer kind "behind"',
      'Enveloped#7.body is no longer kind "behind"',
      'Exchange.body is no longer kind "behind"',
    ],
  },
  {
    release: '489e8bd',
    reason:
      'Followers and journal records have other kinds in later releases, and a proposer is no AbortController.',
    findings: [
      ...['Leading', 'Preparing'].flatMap((phase) =>
        ['asked', 'behind', 'in-step', 'lost', 'unreached'].map(
          (kind) => `${phase}.followers is no longer kind "${kind}"`,
        ),
      ),
      'OmnipaxosPeer.liveRecords() is no longer kind "accepted-under"',
      'PaxosPeer.openInstances().proposing can now be an object',
    ],
  },
];
