/** Something that a release offered, and that has ended because users gain from that. */
export interface Break {
  readonly release: string;
  readonly reason: string;
  /** What surface.test.ts reports for it. */
  readonly findings: readonly string[];
}

/** Each entry needs an upgrade step in the changelog. */
export const breaks: readonly Break[] = [];
