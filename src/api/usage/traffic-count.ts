import { includes, type Span } from '../../state/shards/spans.js';
import { folderOf, Sums, type Grouping } from '../../state/usage/prefixes.js';

export type RateSums = Sums<'reads' | 'writes' | 'bytes'>;

export const rateSums = (): RateSums =>
  new Sums(
    { reads: 0, writes: 0, bytes: 0 },
    ['reads', 'writes', 'bytes'],
    [(row) => row.reads + row.writes, (row) => row.bytes],
  );

/** The requests of one period for some keys. */
export class TrafficCount {
  readonly prefixes = rateSums();
  readonly clients = rateSums();

  /** @param query with `user`, other clients are not named */
  constructor(
    private readonly query: Grouping & {
      readonly spans: readonly Span[];
      readonly user?: string | undefined;
    },
  ) {}

  add(key: string, user: string, host: string, amounts: RateSums['total']): void {
    const { query } = this;
    if (!query.spans.some((span) => includes(span, key))) return;
    this.prefixes.add(folderOf(key, query), amounts, key);
    if ((query.user ?? user) === user) this.clients.add(user === '' ? host : `${user}@${host}`, amounts);
  }
}
