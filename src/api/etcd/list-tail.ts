import type { RangeRequest } from '../../../gen/etcdserverpb/rpc.js';
import type { LaterReader } from '../../state/mvcc/disk/backend.js';
import type { Version } from '../../state/mvcc/version.js';
import type { Tail } from '../call/range-reply.js';
import { keyValueBytes } from './range-encoding.js';
import { filterOf } from './range.js';

/** The end of a long list in key order. It is measured first and read again as it is sent, so its length takes no memory. */
export class ListTail implements Tail {
  bytes = 0;
  keyCount = 0;
  #firstKey = '';
  #lastKey = '';

  constructor(
    private readonly request: RangeRequest,
    private readonly reader: LaterReader,
  ) {}

  add(version: Version): void {
    this.#firstKey ||= version.key;
    this.#lastKey = version.key;
    this.bytes += keyValueBytes(version, this.request.keysOnly);
    this.keyCount += 1;
  }

  *pages(): Generator<readonly Version[]> {
    if (this.keyCount === 0) return;
    const filter = filterOf(this.request);
    for (const page of this.reader.pages(
      { key: this.#firstKey, end: `${this.#lastKey}\0` },
      !this.request.keysOnly,
    ))
      yield filter === undefined ? page : page.filter(filter);
  }
}
