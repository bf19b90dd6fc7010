import {
  bucketHeadBytes,
  elementBytes,
  formatVersion,
  magic,
  metaAt,
  metaChecksum,
  pageHeadBytes,
  pageKinds,
  type Entry,
} from './bolt-format.js';

export const pageBytes = 4096;
const metaPages = 2;
/** bbolt reads a page with fewer elements, but cannot rebalance a branch that has one. */
const leastElements = 2;

interface Element extends Entry {
  /** In a branch. */
  readonly child?: number;
  readonly isBucket?: boolean;
}

/** A page with its overflow, before it is encoded. */
export interface Page {
  readonly id: number;
  readonly span: number;
  readonly elements: readonly Element[];
}

const sizeOf = ({ key, value }: Element): number => elementBytes + key.length + value.length;

/** Fills pages in order. An empty list gets an empty page. */
function* grouped(elements: Iterable<Element>): Generator<Element[]> {
  let full: Element[] = [];
  let open: Element[] = [];
  let bytes = pageHeadBytes;
  for (const element of elements) {
    if (open.length >= leastElements && bytes + sizeOf(element) > Math.ceil(bytes / pageBytes) * pageBytes) {
      if (full.length > 0) yield full;
      [full, open, bytes] = [open, [], pageHeadBytes];
    }
    open.push(element);
    bytes += sizeOf(element);
  }
  if (full.length > 0 && open.length >= leastElements) yield* [full, open];
  else yield [...full, ...open];
}

/** Yields the pages of a tree from its leaves up, and returns the last one, which is its root. */
function* treePages(elements: Iterable<Element>, firstId: number): Generator<Page, Page> {
  // There can be millions of pages, and a string needs a quarter of the memory of a buffer.
  const firstKeys: string[] = [];
  const ids: number[] = [];
  const none = Buffer.alloc(0);
  let page: Page = { id: firstId, span: 0, elements: [] };
  for (const group of grouped(elements)) {
    const bytes = group.reduce((sum, element) => sum + sizeOf(element), pageHeadBytes);
    page = { id: page.id + page.span, span: Math.ceil(bytes / pageBytes), elements: group };
    firstKeys.push((group[0]?.key ?? none).toString('latin1'));
    ids.push(page.id);
    yield page;
  }
  function* parents(): Generator<Element> {
    for (const [position, child] of ids.entries())
      yield { key: Buffer.from(firstKeys[position] ?? '', 'latin1'), value: none, child };
  }
  return ids.length === 1 ? page : yield* treePages(parents(), page.id + page.span);
}

/** Yields all pages after the meta pages. The last one is the root. @param buckets each with its entries in the order of their keys */
export function* pagesOf(buckets: Readonly<Record<string, Iterable<Entry>>>): Generator<Page> {
  const heads: Element[] = [];
  let nextId = metaPages;
  for (const name of Object.keys(buckets).sort()) {
    const { id, span } = yield* treePages(buckets[name] ?? [], nextId);
    const value = Buffer.alloc(bucketHeadBytes);
    value.writeBigUInt64LE(BigInt(id));
    heads.push({ key: Buffer.from(name), value, isBucket: true });
    nextId = id + span;
  }
  yield* treePages(heads, nextId);
}

function withHead({ id, span, elements }: Page, kind: number): Buffer {
  const bytes = Buffer.alloc(span * pageBytes);
  bytes.writeBigUInt64LE(BigInt(id));
  bytes.writeUInt16LE(kind, 8);
  bytes.writeUInt16LE(elements.length, 10);
  bytes.writeUInt32LE(span - 1, 12);
  return bytes;
}

export function encodePage(page: Page): Buffer {
  const { elements } = page;
  const bytes = withHead(page, elements[0]?.child === undefined ? pageKinds.leaf : pageKinds.branch);
  let position = pageHeadBytes + elements.length * elementBytes;
  for (const [index, { key, value, child, isBucket = false }] of elements.entries()) {
    const start = pageHeadBytes + index * elementBytes;
    const words =
      child === undefined
        ? [Number(isBucket), position - start, key.length, value.length]
        : [position - start, key.length, child];
    for (const [place, word] of words.entries()) bytes.writeUInt32LE(word, start + 4 * place);
    bytes.set(key, position);
    bytes.set(value, position + key.length);
    position += key.length + value.length;
  }
  return bytes;
}

/** Where `encodePage` puts the value of each entry, as an offset in the file. */
export function* valueOffsetsIn({ id, elements }: Page): Generator<readonly [entry: Entry, offset: number]> {
  let offset = id * pageBytes + pageHeadBytes + elements.length * elementBytes;
  for (const element of elements) {
    yield [element, offset + element.key.length];
    offset += element.key.length + element.value.length;
  }
}

/** The pages with which the file begins. As in etcd, no free list is stored. */
export const encodeMetaPages = (root: Page): Buffer[] =>
  Array.from({ length: metaPages }, (_, id) => {
    const bytes = withHead({ id, span: 1, elements: [] }, pageKinds.meta);
    bytes.writeUInt32LE(magic, metaAt.magic);
    bytes.writeUInt32LE(formatVersion, metaAt.version);
    bytes.writeUInt32LE(pageBytes, metaAt.pageBytes);
    bytes.writeBigUInt64LE(BigInt(root.id), metaAt.root);
    bytes.writeBigInt64LE(-1n, metaAt.freeList);
    bytes.writeBigUInt64LE(BigInt(root.id + root.span), metaAt.pages);
    bytes.writeBigUInt64LE(BigInt(id), metaAt.transaction);
    bytes.writeBigUInt64LE(metaChecksum(bytes), metaAt.checksum);
    return bytes;
  });
