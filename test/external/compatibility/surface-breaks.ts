/** Something that a release offered, and that has ended because users gain from that. */
export interface Break {
  readonly release: string;
  readonly reason: string;
  /** What surface.test.ts reports for it. */
  readonly findings: readonly string[];
}

/** Each entry needs an upgrade step in the changelog. */
export const breaks: readonly Break[] = [
  {
    release: '5e7e1b5a',
    reason: 'A lease id that is undefined is rejected, so a step needs null to say that a key has no lease.',
    findings: ['Step.leaseId can now be null'],
  },
  {
    release: '5e7e1b5a',
    reason: 'Only replicas exchange these fields. They were always true, and 0.8.0 does not read them.',
    findings: [
      'synod.omnipaxos.v1.Heartbeat.answers_probes = 5 scalar bool',
      'synod.omnipaxos.v1.Promise.has_dropped_reports = 12 scalar bool',
      'synod.omnipaxos.v1.AcceptSync.accepts_submissions = 8 scalar bool',
    ],
  },
  {
    release: '5e7e1b5a',
    reason: 'Interceptors for calls to peers switched to a second, slower transport, which is gone.',
    findings: [
      'JoinClusterOptions.peerInterceptors is missing',
      'OmnipaxosPeerOptions.peerInterceptors is missing',
      'PaxosPeerOptions.peerInterceptors is missing',
      'SingleReplicaOptions.peerInterceptors is missing',
      'StartPrimaryBackupOptions.peerInterceptors is missing',
      'StartReplicaOptions.peerInterceptors is missing',
    ],
  },
];
