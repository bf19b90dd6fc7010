import { dataViewOf } from '../runtime/bytes.js';
import {
  bucketHeadBytes,
  elementBytes,
  formatVersion,
  magic,
  metaAt,
  metaChecksum,
  pageHeadBytes,
  pageKinds,
} from './bolt-format.js';

export const pageBytes = 4096;
const metaPages = 2;
/** bbolt reads a page with fewer elements, but cannot rebalance a branch that has one. */
const leastElements = 2;
/** A page takes further elements, and overflows, while a larger share of it is empty. Two values of 4 KiB would leave a third empty. */
const emptyShareLimit = 1 / 16;

/** A value that is read only when its page is encoded. The layout of the file needs no more than its length. */
export interface LazyValue {
  readonly length: number;
  copyTo(target: Buffer, offset: number): void;
}

export interface NewEntry {
  readonly key: Buffer;
  readonly value: Uint8Array | LazyValue;
}

interface Element extends NewEntry {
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

function endsBefore(next: Element, usedBytes: number): boolean {
  const spanBytes = Math.ceil(usedBytes / pageBytes) * pageBytes;
  const emptyBytes = spanBytes - usedBytes;
  return sizeOf(next) > emptyBytes && emptyBytes <= emptyShareLimit * spanBytes;
}

/** Fills pages in order. An empty list gets an empty page. */
function* grouped(elements: Iterable<Element>): Generator<Element[]> {
  let full: Element[] = [];
  let open: Element[] = [];
  let bytes = pageHeadBytes;
  for (const element of elements) {
    if (open.length >= leastElements && endsBefore(element, bytes)) {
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
export function* pagesOf(buckets: Readonly<Record<string, Iterable<NewEntry>>>): Generator<Page> {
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

function writeHead(bytes: Buffer, { id, span, elements }: Page, kind: number): void {
  bytes.writeUInt32LE(id);
  bytes.writeUInt16LE(kind, 8);
  bytes.writeUInt16LE(elements.length, 10);
  bytes.writeUInt32LE(span - 1, 12);
}

/** @param bytes must be zeros */
function writePage(bytes: Buffer, page: Page): void {
  const { elements } = page;
  const view = dataViewOf(bytes);
  writeHead(bytes, page, elements[0]?.child === undefined ? pageKinds.leaf : pageKinds.branch);
  let start = pageHeadBytes;
  let position = pageHeadBytes + elements.length * elementBytes;
  for (const { key, value, child, isBucket = false } of elements) {
    const words =
      child === undefined
        ? [Number(isBucket), position - start, key.length, value.length]
        : [position - start, key.length, child, 0];
    for (const word of words) {
      view.setUint32(start, word, true);
      start += 4;
    }
    bytes.set(key, position);
    position += key.length;
    if ('copyTo' in value) value.copyTo(bytes, position);
    else bytes.set(value, position);
    position += value.length;
  }
}

/** Encodes consecutive pages. */
export function encodePages(pages: readonly Page[]): Buffer {
  const bytes = Buffer.alloc(pages.reduce((sum, { span }) => sum + span * pageBytes, 0));
  let offset = 0;
  for (const page of pages) {
    writePage(bytes.subarray(offset), page);
    offset += page.span * pageBytes;
  }
  return bytes;
}

/** Where `encodePages` puts the value of each entry, as an offset in the file. */
export function* valueOffsetsIn({
  id,
  elements,
}: Page): Generator<readonly [entry: NewEntry, offset: number]> {
  let offset = id * pageBytes + pageHeadBytes + elements.length * elementBytes;
  for (const element of elements) {
    yield [element, offset + element.key.length];
    offset += element.key.length + element.value.length;
  }
}

/** The pages with which the file begins. As in etcd, no free list is stored. */
export const encodeMetaPages = (root: Page): Buffer[] =>
  Array.from({ length: metaPages }, (_, id) => {
    const bytes = Buffer.alloc(pageBytes);
    writeHead(bytes, { id, span: 1, elements: [] }, pageKinds.meta);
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
