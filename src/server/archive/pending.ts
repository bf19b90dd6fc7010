import { Frame } from '../../../gen/synod/archive/v1/archive.js';
import type { LeaseName } from '../../../gen/synod/shard/v1/state.js';
import { bufferOf } from '../../runtime/bytes.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { TimeSlices } from '../../runtime/time-slices.js';
import { initialAdministration } from '../../state/administration.js';
import type { Auth } from '../../state/auth/auth.js';
import { encodeAdministration } from '../../state/codec/administration-wire.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { ReadView } from '../../state/read-view.js';
import { encodeRecord } from './records.js';

const listTags = tagsOf('synod.archive.v1.Changes', { changes: 1 });
const tags = tagsOf('synod.shard.v1.MovedVersion', {
  key: 1,
  value: 2,
  createRevision: 3,
  modRevision: 4,
  version: 5,
  lease: 6,
});

const encodeChanges = Writer.encoder((writer, events: readonly StoreEvent[]) => {
  for (const { change } of events) {
    writer.begin(listTags.changes).binaryString(tags.key, change.key).binaryString(tags.value, change.value);
    writer.number(tags.createRevision, change.createRevision).number(tags.modRevision, change.modRevision);
    writer.number(tags.version, change.version).optionalNumber(tags.lease, change.lease).end();
  }
});

/** Collects what the next frame of an archive records. */
export class PendingFrame {
  bytes = 0;
  #changes: Uint8Array[] = [];
  #leases: LeaseName[] = [];
  /** What the earlier frames have recorded. */
  readonly #knownLeases = new Set<LeaseId>();
  #knownLeasesStamp = '';
  #knownAuth: Auth | undefined;

  /** @param through the last revision of the earlier frames */
  constructor(
    public through: number,
    private readonly view: () => ReadView,
  ) {}

  add(events: readonly StoreEvent[], through: number): void {
    const encoded = encodeChanges(events);
    this.#changes.push(encoded);
    this.bytes += encoded.length;
    this.through = Math.max(this.through, through);
    // A restore at this revision needs the lease, which can have ended before the next comparison.
    for (const { change } of events) if (change.lease !== undefined) this.#addLease(change.lease);
  }

  /** Returns what must be called once the changes until now have been added, because a lease ends after its keys. */
  async compareLeases(slices: TimeSlices): Promise<() => void> {
    const { leases } = this.view();
    const { size, sum } = leases.view();
    const stamp = `${size} ${sum.first} ${sum.second}`;
    const ended: LeaseId[] = [];
    // A lease that has come and gone since the last comparison is known from its keys, and leaves the stamp as it was.
    if (stamp !== this.#knownLeasesStamp || size !== this.#knownLeases.size) {
      await slices.forEach(leases.view().entries(), ({ id }) => this.#addLease(id));
      await slices.forEach(this.#knownLeases, (id) => leases.get(id) ?? ended.push(id));
    }
    return () => {
      this.#knownLeasesStamp = stamp;
      for (const id of ended)
        if (this.#knownLeases.delete(id)) this.#leases.push({ id, ttlSeconds: 0, grant: 0 });
    };
  }

  /** Returns undefined if nothing has changed, unless `isForced`. */
  take(timeMs: number, isCurrent: boolean, isForced: boolean): Buffer | undefined {
    // While the changes of the past arrive, the users are already those of the present.
    const auth = isCurrent ? this.view().administration.auth : this.#knownAuth;
    const administration =
      auth && auth !== this.#knownAuth
        ? bufferOf(encodeAdministration({ ...initialAdministration, auth }))
        : undefined;
    if (!isForced && !administration && this.#changes.length + this.#leases.length === 0) return undefined;
    const head = Frame.encode({
      timeMs,
      isCurrent,
      administration,
      through: this.through,
      leases: this.#leases,
    });
    const record = encodeRecord(head.finish(), this.#changes);
    [this.#changes, this.#leases, this.#knownAuth, this.bytes] = [[], [], auth, 0];
    return record;
  }

  #addLease(id: LeaseId): void {
    const lease = this.#knownLeases.has(id) ? undefined : this.view().leases.get(id);
    if (lease === undefined) return;
    this.#knownLeases.add(id);
    this.#leases.push({ id, ttlSeconds: lease.ttlSeconds, grant: 0 });
  }
}
