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
];
