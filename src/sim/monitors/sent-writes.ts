import type { MethodContext } from '../../api/call/context.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { contains, type KeyRange } from '../../state/mvcc/key-range.js';
import { isTombstone, type Version } from '../../state/mvcc/version.js';

interface Sent {
  readonly user: string;
  readonly address: string;
  readonly range: KeyRange;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
}

const binaryOf = (text: unknown): string | undefined =>
  typeof text === 'string' || text instanceof Uint8Array ? toBinaryString(Buffer.from(text)) : undefined;

/** What each client has asked a server to write. Most values are unique, so a change shows whose it is. */
export class SentWrites {
  readonly #sent: Sent[] = [];
  readonly #revokers = new Set<string>();

  readonly onRequest = (path: string, request: unknown, { metadata, connection }: MethodContext): void => {
    if (!('remoteAddress' in connection) || path.includes('GroupService')) return;
    const author = { user: metadata.get('token') ?? '', address: String(connection.remoteAddress) };
    if (path.endsWith('/LeaseRevoke')) this.#revokers.add(author.address);
    const visit = (part: unknown): void => {
      if (typeof part !== 'object' || part === null || part instanceof Uint8Array) return;
      const key = 'key' in part ? binaryOf(part.key) : undefined;
      const value = 'value' in part ? binaryOf(part.value) : undefined;
      const end = 'rangeEnd' in part ? binaryOf(part.rangeEnd) : undefined;
      if (key === undefined) Object.values(part).forEach(visit);
      else if (value !== undefined || 'prevKv' in part)
        this.#sent.push({ ...author, range: { key, end: end === '' ? undefined : end }, value });
    };
    visit(request);
  };

  /** @param user empty while access control is off */
  canBeBy(change: Version, operation: string, user: string, address: string): boolean {
    if (operation === 'revoke-lease') return this.#revokers.has(address);
    const fits = ({ value }: Sent): boolean =>
      value === undefined
        ? isTombstone(change)
        : !isTombstone(change) && (operation === 'put-hash' || change.value.endsWith(value));
    return this.#sent.some(
      (sent) =>
        sent.address === address &&
        [sent.user, ''].includes(user) &&
        contains(sent.range, change.key) &&
        fits(sent),
    );
  }
}
