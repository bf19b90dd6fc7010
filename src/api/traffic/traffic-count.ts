import { fromBinaryString } from '../../runtime/bytes.js';
import { haveCommonKeys } from '../../state/quotas/table.js';
import { includes, type Span } from '../../state/mvcc/spans.js';
import { folderOf, Sums, type Grouping } from '../../state/usage/prefixes.js';
import { HeldBackSums } from './held-back.js';

export type RateSums = Sums<'reads' | 'writes' | 'bytes'>;

export const rateSums = (): RateSums =>
  new Sums(
    { reads: 0, writes: 0, bytes: 0 },
    ['reads', 'writes', 'bytes'],
    [(row) => row.reads + row.writes, (row) => row.bytes],
  );

const clientName = (user: string, host: string): string => (user === '' ? host : `${user}@${host}`);

/** The requests of one period for some keys. */
export class TrafficCount {
  readonly prefixes = rateSums();
  readonly clients = rateSums();
  readonly heldBack = new HeldBackSums();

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
    if ((query.user ?? user) === user) this.clients.add(clientName(user, host), amounts);
  }

  /** @param prefix empty unless a quota is the cause */
  addHeldBack(cause: string, prefix: string, user: string, host: string, requests: number): void {
    const { query } = this;
    if ((query.user ?? user) !== user || !haveCommonKeys(prefix, query.prefix)) return;
    this.heldBack.add({ client: clientName(user, host), cause, prefix: fromBinaryString(prefix), requests });
  }
}
