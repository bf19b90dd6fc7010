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
    release: '2705bfdf',
    reason: 'An export marks the keys that have a lease, instead of warning that they become permanent.',
    findings: ['error', 'info', 'warn'].map(
      (level) => `Logger.${level}(parameter 1) is no longer "leases-not-exported"`,
    ),
  },
  {
    release: '2705bfdf',
    reason: 'Each member of the library peers has one name, and the deprecated ones are gone.',
    findings: [
      ...'confirm cut install onHappening onLeadership replica roster'
        .split(' ')
        .map((name) => `OmnipaxosPeer.${name} is missing`),
      ...'askReach cut durablyLearnedThrough install onBehind onDurablyLearned onForgotten ownReach reach roster silence'
        .split(' ')
        .map((name) => `PaxosPeer.${name} is missing`),
      'GivenHeader.decidedThrough is now required',
      'GivenHeader.learnedThrough is missing',
      'GivenMessage#2.kind no longer takes "behind"',
      'GivenMessage#3.counted is missing',
      'GivenMessage#3.isIntact is now required',
      'GivenMessage#3.isIntact no longer takes undefined',
      'LearnedPage.behind is missing',
      'OpenInstance.decisionSynced is missing',
      'ReceivedEnvelope#6.body.reach is missing',
      'ReceivedHeader.learnedThrough is missing',
      'ReceivedPromise.counted is missing',
      'StreamEvents.ended is missing',
      'StreamEvents.received is missing',
    ],
  },
  {
    release: '2705bfdf',
    reason: 'All supported peers have these abilities, so only the wire format still has the fields.',
    findings: [
      'AcceptSync.acceptsSubmissions is missing',
      'Following.acceptsSubmissions is missing',
      'GivenMessage.acceptsSubmissions is missing',
      'GivenMessage#3.hasDroppedReports is missing',
      'Heartbeat.answersProbes is missing',
      'Promised.hasDroppedReports is missing',
      'ReceivedPromise.hasDroppedReports is missing',
    ],
  },
];
