/** The voters after the last change, and how they differ from those before it as long as it is not settled. */
export interface VoterSets {
  readonly ids: readonly number[];
  readonly joining: readonly number[];
  readonly leaving: readonly number[];
}

/**
 * The members that every list shows as voters. Operators stop machines according to a list, and the cluster needs a majority of the
 * former voters until a change is settled (R18). A list therefore shows the former voters until then.
 */
export const listedVoters = ({ ids, joining, leaving }: VoterSets): number[] =>
  [...ids.filter((id) => !joining.includes(id)), ...leaving].sort((one, other) => one - other);
