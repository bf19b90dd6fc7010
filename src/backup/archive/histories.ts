import { historyAliasOf, type HistoryName } from '../../state/history-id.js';
import { SnapshotError } from '../restore/errors.js';
import type { Segment } from './segment.js';

export { historyAliasOf };

/** Files that continue each other without a gap. */
export type Stretch = readonly Segment[];

/** The files in which a revision has one meaning; see state/history-id.ts. */
export interface ArchivedHistory extends HistoryName {
  readonly clusterId: string;
  /** Its id, and the aliases of its data directories. */
  readonly names: ReadonlySet<string>;
  readonly stretches: readonly Stretch[];
}

export class SeveralHistories extends SnapshotError {
  constructor(readonly histories: readonly ArchivedHistory[]) {
    super(`the histories ${histories.map(({ id }) => id).join(' and ')} have that moment`);
  }
}

/** @param name an id, or its start. An id that was printed before an upgrade can be an alias now. */
export const isNamed = ({ id, names }: ArchivedHistory, name: string): boolean =>
  id.startsWith(name) || names.has(name);

function historyFrom(stretches: readonly Stretch[], names: ReadonlySet<string>): ArchivedHistory {
  const openings = stretches.flat().flatMap(({ opening }) => opening ?? []);
  const opening = openings.find(({ historyId }) => historyId) ?? openings[0];
  return {
    id: opening?.historyId ?? historyAliasOf(opening?.incarnation ?? ''),
    parentId: opening?.parentHistoryId ?? '',
    clusterId: opening?.clusterId ?? '',
    names,
    stretches,
  };
}

/** Whether no replica's present chain reaches back to a revision, so that nothing links it to the present keys. */
export function isBeforeGap({ stretches }: ArchivedHistory, revision: number): boolean {
  const starts = new Map(
    stretches.map(([first]) => [first?.opening?.incarnation, first?.opening?.afterRevision ?? 0]),
  );
  return [...starts.values()].every((start) => start > revision);
}

/** Returns the chain that began when the data directory of a stretch was next replaced by an older copy, if it ever was. */
function rollbackAfter([first]: Stretch, later: readonly Stretch[]): string | undefined {
  const openings = later.flatMap(([segment]) => segment?.opening ?? []);
  return openings.find(
    ({ followsRollback, incarnation, chain }) =>
      followsRollback === true &&
      incarnation === first?.opening?.incarnation &&
      chain !== first.opening.chain,
  )?.chain;
}

/**
 * Groups the stretches that share an id or a data directory.
 * @param membersOf returns the incarnations of the members, as far as the backup of a file records them
 */
export async function historiesOf(
  stretches: readonly Stretch[],
  membersOf: (segment: Segment) => Promise<readonly string[]>,
): Promise<ArchivedHistory[]> {
  let histories: ArchivedHistory[] = [];
  // The copy has kept the id and the incarnation, so the history before a rollback gets another id.
  const abandoned = new Map<string, Stretch[]>();
  for (const [index, stretch] of stretches.entries()) {
    const chain = rollbackAfter(stretch, stretches.slice(index + 1));
    if (chain !== undefined) {
      const id = historyAliasOf(chain);
      abandoned.set(id, [...(abandoned.get(id) ?? []), stretch]);
      continue;
    }
    const names = new Set<string>();
    for (const segment of stretch) {
      const { historyId, incarnation = '' } = segment.opening ?? {};
      names.add(historyAliasOf(incarnation));
      if (historyId) names.add(historyId);
      else for (const member of await membersOf(segment)) names.add(historyAliasOf(member));
    }
    const same = histories.filter((history) => [...names].some((name) => history.names.has(name)));
    for (const history of same) for (const name of history.names) names.add(name);
    histories = histories.filter((history) => !same.includes(history));
    histories.push(historyFrom([...same.flatMap((history) => history.stretches), stretch], names));
  }
  const earlier = Array.from(abandoned, ([id, own]) => ({ ...historyFrom(own, new Set([id])), id }));
  return [...earlier, ...histories];
}
