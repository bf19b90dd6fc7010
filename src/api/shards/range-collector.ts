import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { KeyValue } from '../../../gen/mvccpb/kv.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { TimeSlices } from '../../runtime/time-slices.js';
import { memoryBytesOf } from '../../state/mvcc/chunk.js';
import type { Version } from '../../state/mvcc/version.js';
import { TooManyKeys } from '../../state/reads/request-memory.js';
import { GroupUnavailable } from '../call/errors.js';
import { rangeTags } from '../etcd/range-encoding.js';
import { NoRoom, type CopyShare } from '../call/copy-memory.js';
import type { LongResponse } from './long-response.js';
import { versionFromWire } from './queries.js';
import { makeRoom } from './relay.js';

/** A decoded `RangeResponse`. */
export interface Collected {
  readonly versions: Version[];
  count: number;
  more: boolean;
}

/** A tag and a varint. */
const fieldHeadBytes = 15;

/** Decodes the responses of one attempt at a range, within the memory of its call. */
export class RangeCollector {
  readonly closed = new Cancellation();
  readonly #parts = new Set<Collected>();
  #versionCount = 0;
  #versionBytes = 0;
  /** Of the responses that are announced. A version takes more memory than its encoding, so the range needs at least this much more. */
  #undecodedBytes = 0;
  /** Responses are read one after the other, so that only one chunk needs memory. */
  #reading: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly share: CopyShare,
    private readonly limitBytes: number,
    private readonly slices: TimeSlices,
  ) {
    share.signal.addEventListener('abort', this.#cancel);
  }

  readonly #cancel = (): void => this.closed.abort();

  /** @throws CallError, NoRoom, TooManyKeys */
  async collect(response: Buffer | LongResponse): Promise<Collected> {
    const source = Buffer.isBuffer(response) ? received(response) : response;
    try {
      this.checkOpen();
      this.#undecodedBytes += source.length;
      makeRoom(source, this.share, this.#neededBytes);
      const collected = this.#reading.then(() => this.#read(source));
      this.#reading = collected.catch(() => undefined);
      return await collected;
    } catch (error) {
      // With twice the known need, a range starts again only a few times.
      throw error instanceof NoRoom ? new NoRoom(Math.min(2 * error.neededBytes, this.limitBytes)) : error;
    } finally {
      source.close();
    }
  }

  /** Empties the results, and stops the responses that are still being read. */
  close(): void {
    this.share.signal.removeEventListener('abort', this.#cancel);
    this.closed.abort();
    for (const { versions } of this.#parts) versions.length = 0;
  }

  /** @throws CallError if the attempt is over */
  checkOpen(): void {
    if (this.closed.aborted || this.share.signal.aborted)
      throw new GroupUnavailable('the read was cancelled');
  }

  get #neededBytes(): number {
    return Math.min(this.#versionBytes + this.#undecodedBytes, this.limitBytes);
  }

  async #read(source: LongResponse): Promise<Collected> {
    const part: Collected = { versions: [], count: 0, more: false };
    this.#parts.add(part);
    let restBytes = source.length;
    try {
      for (let bytes: Buffer = Buffer.alloc(0); restBytes > bytes.length;) {
        this.checkOpen();
        const chunk = await source.read();
        bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk]);
        const reader = new BinaryReader(bytes);
        const end = bytes.length < restBytes ? bytes.length - fieldHeadBytes : bytes.length;
        while (reader.pos < end) {
          this.checkOpen();
          const fieldBytes = this.#decodeField(reader, part);
          if (fieldBytes === 0) break;
          restBytes -= fieldBytes;
          this.#undecodedBytes -= fieldBytes;
          if (!this.share.tryGrow(this.#neededBytes)) throw new NoRoom(this.#neededBytes);
          if (this.slices.isOver(fieldBytes)) await this.slices.pause();
        }
        bytes = bytes.subarray(reader.pos);
      }
      if (restBytes !== 0) throw new Error('a response ends within a field');
      return part;
    } catch (error) {
      // After an outage, the same keys come from another replica.
      this.#discard(part, restBytes);
      throw error;
    }
  }

  #discard({ versions }: Collected, undecodedBytes: number): void {
    this.#undecodedBytes -= undecodedBytes;
    this.#versionCount -= versions.length;
    for (const version of versions.splice(0)) this.#versionBytes -= memoryBytesOf(version);
  }

  /** Returns the length of the field, or 0 if it continues in the next chunk. */
  #decodeField(reader: BinaryReader, part: Collected): number {
    const start = reader.pos;
    const [tag, type] = reader.tag();
    if (type === WireType.LengthDelimited) {
      const length = reader.uint32();
      if (reader.pos + length > reader.len) reader.pos = start;
      else if (tag === rangeTags.kvs) this.#add(part, versionOf(KeyValue.decode(reader, length)));
      else reader.pos += length;
    } else if (tag === rangeTags.count) part.count = Number(reader.int64());
    else if (tag === rangeTags.more) part.more = reader.bool();
    else reader.skip(type);
    return reader.pos - start;
  }

  #add(part: Collected, version: Version): void {
    const bytes = this.#versionBytes + memoryBytesOf(version);
    if (bytes > this.limitBytes) throw new TooManyKeys(this.#versionCount);
    this.#versionBytes = bytes;
    this.#versionCount += 1;
    part.versions.push(version);
  }
}

const received = (response: Buffer): LongResponse => ({
  length: response.length,
  isHeld: true,
  read: () => Promise.resolve(response),
  close: () => undefined,
});

const versionOf = ({ key, value, createRevision, modRevision, version, lease }: KeyValue): Version =>
  versionFromWire({
    key,
    value,
    createRevision: Number(createRevision),
    modRevision: Number(modRevision),
    version: Number(version),
    lease: lease === 0n ? undefined : String(lease),
  });
