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
];
