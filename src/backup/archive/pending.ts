import { Frame, type UsersBound } from '../../../gen/synod/archive/v1/archive.js';
import type { LeaseName } from '../../../gen/synod/shard/v1/state.js';
import { bufferOf } from '../../runtime/bytes.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { TimeSlices } from '../../runtime/time-slices.js';
import { initialAdministration } from '../../state/administration.js';
import type { Auth } from '../../state/auth/auth.js';
import { encodeAdministration } from '../../state/codec/administration-wire.js';
import { quotasToWire } from '../../state/codec/quota-wire.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { QuotaTable } from '../../state/quotas/table.js';
import type { Journal } from './journal.js';
import { encodeRecord } from './records.js';
import { usersVersionOf } from './users-at.js';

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

const encodeUsers = (auth: Auth): Buffer =>
  bufferOf(encodeAdministration({ ...initialAdministration, auth }));

type Bound = Pick<UsersBound, 'atLeastAfter' | 'atMostThrough'> & { readonly auth: Auth };

/** Collects what the next frame of an archive records. */
export class PendingFrame {
  bytes = 0;
  #changes: Uint8Array[] = [];
  #leases: LeaseName[] = [];
  /** What the earlier frames have recorded. */
  readonly #knownLeases = new Set<LeaseId>();
  #knownLeasesStamp = '';
  #knownAuth: Auth | undefined;
  #knownQuotas: QuotaTable | undefined;
  /** The versions of the users that the last frame has named. */
  #namedVersions = new Set<number>();
  /** The number of the last gap of the journal after which all leases were listed. */
  #listedGap = 0;
  /** The users before the last confirmation. It holds for all groups, unlike the journal. */
  #confirmed: Bound | undefined;

  /** @param through the last revision of the earlier frames */
  constructor(
    public through: number,
    private readonly journal: Journal,
  ) {}

  add(events: readonly StoreEvent[], through: number): void {
    const encoded = encodeChanges(events);
    this.#changes.push(encoded);
    this.bytes += encoded.length;
    this.through = Math.max(this.through, through);
    // A restore at this revision needs the lease, which can have ended before the next comparison.
    for (const { change } of events) if (change.lease !== undefined) this.#addLease(change.lease);
  }

  /** Adds one revision, whose encoded pages wait outside the heap. Adds nothing, and returns false, if they exceed the limit. */
  async addPages(
    pages: AsyncIterable<readonly StoreEvent[]>,
    revision: number,
    limitBytes: number,
  ): Promise<boolean> {
    const changes: Uint8Array[] = [];
    const leases = new Set<LeaseId>();
    let bytes = 0;
    for await (const events of pages) {
      const encoded = encodeChanges(events);
      bytes += encoded.length;
      if (bytes > limitBytes) return false;
      changes.push(encoded);
      for (const { change } of events) if (change.lease !== undefined) leases.add(change.lease);
    }
    this.#changes = this.#changes.concat(changes);
    this.bytes += bytes;
    this.through = Math.max(this.through, revision);
    for (const id of leases) this.#addLease(id);
    return true;
  }

  /** Returns what must be called once the changes until now have been added, because a lease ends after its keys. */
  async compareLeases(slices: TimeSlices): Promise<(confirmedRevision: number) => void> {
    const {
      leases,
      administration: { auth },
    } = this.journal.replica.view();
    const { size, sum } = leases.view();
    const stamp = `${size} ${sum.first} ${sum.second}`;
    const ended: LeaseId[] = [];
    // A lease that has come and gone since the last comparison is known from its keys, and leaves the stamp as it was.
    if (stamp !== this.#knownLeasesStamp || size !== this.#knownLeases.size) {
      await slices.forEach(leases.view().entries(), ({ id }) => this.#addLease(id));
      await slices.forEach(this.#knownLeases, (id) => leases.get(id) ?? ended.push(id));
    }
    return (confirmedRevision) => {
      this.through = Math.max(this.through, confirmedRevision);
      this.#knownLeasesStamp = stamp;
      // A client can have granted the same id again.
      for (const id of ended)
        if (leases.get(id) === undefined && this.#knownLeases.delete(id))
          this.#leases.push({ id, ttlSeconds: 0, grant: 0 });
      if (auth !== this.#confirmed?.auth) this.#confirmed = { auth, atLeastAfter: this.through };
    };
  }

  /** Returns undefined if nothing has changed, unless `isForced`. */
  take(timeMs: number, isCurrent: boolean, isForced: boolean): Buffer | undefined {
    const { journal, through } = this;
    // While the changes of the past arrive, the users are already those of the present.
    const auth = isCurrent ? journal.replica.administration.auth : this.#knownAuth;
    const administration = auth && auth !== this.#knownAuth ? encodeUsers(auth) : undefined;
    const quotas = this.#takeQuotas();
    const leaseChanges = journal.takeLeaseChanges();
    const changeCount = this.#changes.length + this.#leases.length + leaseChanges.length;
    if (!isForced && !administration && !quotas && changeCount === 0) return undefined;
    const hasAllLeases = this.#listedGap !== journal.leaseGaps;
    if (hasAllLeases) this.#listAllLeases();
    const head = Frame.encode({
      timeMs,
      isCurrent,
      administration,
      quotas,
      through,
      leases: this.#leases,
      usersBounds: this.#takeUsersBounds(isCurrent),
      leaseChanges,
      leasesExactAfter: journal.replica.group.hasLanes ? undefined : journal.leasesExactAfter,
      hasAllLeases: hasAllLeases || undefined,
    });
    const record = encodeRecord(head.finish(), this.#changes);
    [this.#changes, this.#leases, this.#knownAuth, this.bytes] = [[], [], auth, 0];
    return record;
  }

  #takeQuotas(): Frame['quotas'] {
    const { quotas } = this.journal.replica.administration;
    if (quotas === this.#knownQuotas) return undefined;
    this.#knownQuotas = quotas;
    return quotas && quotasToWire(quotas);
  }

  #takeUsersBounds(isCurrent: boolean): UsersBound[] {
    const { administration, group } = this.journal.replica;
    const bounds = this.journal.takeUsers().map(({ auth, firstRevision, lastRevision }): Bound => ({
      auth,
      atLeastAfter: firstRevision,
      atMostThrough: lastRevision,
    }));
    if (group.hasLanes && this.#confirmed) bounds.push(this.#confirmed);
    // A replica that is behind can receive writes of other groups that are later than its users.
    const atMostThrough = isCurrent || !group.hasLanes ? this.through : undefined;
    bounds.push({ auth: administration.auth, atMostThrough });
    const namedBefore = this.#namedVersions;
    this.#namedVersions = new Set();
    return bounds.map(({ auth, ...revisions }) => {
      const version = usersVersionOf(auth);
      const isNamed = namedBefore.has(version) || this.#namedVersions.has(version);
      this.#namedVersions.add(version);
      return { ...revisions, version, administration: isNamed ? undefined : encodeUsers(auth) };
    });
  }

  /** Only a whole list shows which leases have ended during a gap of the journal. */
  #listAllLeases(): void {
    this.#listedGap = this.journal.leaseGaps;
    this.#leases = [];
    for (const { id, ttlSeconds } of this.journal.replica.view().leases.view().entries()) {
      this.#knownLeases.add(id);
      this.#leases.push({ id, ttlSeconds, grant: 0 });
    }
  }

  #addLease(id: LeaseId): void {
    const lease = this.#knownLeases.has(id) ? undefined : this.journal.replica.view().leases.get(id);
    if (lease === undefined) return;
    this.#knownLeases.add(id);
    this.#leases.push({ id, ttlSeconds: lease.ttlSeconds, grant: 0 });
  }
}
