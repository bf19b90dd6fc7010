import { Leases } from '../mvcc/leases.js';
import { StoreBuilder } from '../mvcc/restore.js';
import type { StoreRevisions } from '../mvcc/store.js';
import type { VersionSink } from '../mvcc/tally.js';
import type { Slot } from '../../replicated-log/ids.js';
import { membershipProblem } from '../../replicated-log/membership-check.js';
import type { Membership } from '../../replicated-log/membership.js';
import type { SnapshotBuilder } from '../../replicated-log/state-machine.js';
import type { Administration } from '../administration.js';
import { digestOf } from '../digest/digest.js';
import { errorMessage } from '../../runtime/errors.js';
import { Hasher } from '../../runtime/hash.js';
import { describeSessionParameters, type SessionParameters } from '../limits.js';
import type { ClusterLimits } from '../quotas/quota.js';
import type { KeptView } from '../sessions/kept-requests.js';
import { RecentRequests } from '../sessions/recent-requests.js';
import { Sessions } from '../sessions/sessions.js';
import { StoreBuilder as TextStoreBuilder } from '../upgrade/store.js';
import type { StateStore } from '../texts/text-store.js';
import { VersionedTexts } from '../texts/versioned-texts.js';
import {
  isSupportedVersion,
  latestVersion,
  stateVersionOf,
  stateVersions,
  type StateVersion,
} from '../versions.js';
import {
  chunkLimitBytes,
  InvalidSnapshot,
  UnsupportedSnapshot,
  type SnapshotHeader,
} from '../chunks/format.js';
import { SnapshotReader } from './reader.js';
import { decodeChunk, encodeChunk } from './wire.js';
import { createSnapshot, snapshotChecksum, toHex, type ViewSnapshot } from './writer.js';

/** State restored from a snapshot. */
export interface BuiltState {
  readonly store: StateStore;
  readonly sessions: Sessions;
  readonly requests: RecentRequests;
  readonly version: StateVersion;
  readonly through: Slot | undefined;
  readonly membership: Membership;
  readonly limits: ClusterLimits | undefined;
  readonly administration: Administration;
  readonly clusterId: string | undefined;
}

export type NewSink = (revisions: StoreRevisions, leases: Leases, version: StateVersion) => VersionSink;

type Phase =
  | { readonly kind: 'building' }
  | { readonly kind: 'finished'; readonly state: BuiltState }
  | { readonly kind: 'over'; readonly why: string };

function checkHeader(header: SnapshotHeader, own: SessionParameters): void {
  const { minimum, maximum } = stateVersions;
  const latest = latestVersion.snapshotFormat;
  if (header.formatVersion > latest) {
    throw new UnsupportedSnapshot(
      `its format version is ${header.formatVersion}; this release supports up to ${latest}`,
    );
  }
  if (!isSupportedVersion(header.stateVersion)) {
    throw new UnsupportedSnapshot(
      `its state version is ${header.stateVersion}; this release supports ${minimum} to ${maximum}`,
    );
  }
  const { snapshotFormat, hasVersionedStore, hasLimits } = stateVersionOf(header.stateVersion);
  const isOwnFormat =
    header.formatVersion === snapshotFormat && hasVersionedStore === (header.revisions !== undefined);
  if (!isOwnFormat) {
    throw new InvalidSnapshot(
      `its format version is ${header.formatVersion}, which does not match state version ${header.stateVersion}`,
    );
  }
  if (hasLimits !== (header.limits !== undefined))
    throw new InvalidSnapshot(`its limits do not match state version ${header.stateVersion}`);
  const problem = membershipProblem(header.membership);
  if (problem !== undefined) throw new InvalidSnapshot(`its membership is invalid: ${problem}`);
  const theirs = describeSessionParameters(header.sessionParameters);
  if (theirs !== describeSessionParameters(own)) {
    throw new InvalidSnapshot(
      `its session parameters are ${theirs}; this replica uses ${describeSessionParameters(own)}`,
    );
  }
}

function asInvalid(add: () => void): void {
  try {
    add();
  } catch (error) {
    throw new InvalidSnapshot(errorMessage(error));
  }
}

/** Builds a state from the chunks of a snapshot, separately from the current state. Unusable after an error. */
export class StateBuilder implements SnapshotBuilder {
  /** Undefined before the first chunk. */
  header: SnapshotHeader | undefined;
  /** Receives the entries of format 1. */
  readonly #entries = new TextStoreBuilder();
  /** Receives the leases and versions of later formats; undefined in format 1. */
  #versions: VersionSink | undefined;
  readonly #reader: SnapshotReader;
  #sessions: Sessions;
  readonly #requests = new RecentRequests();
  /** Covers all chunks except the footer. */
  readonly #hash = new Hasher();
  #phase: Phase = { kind: 'building' };

  /** @param replaceState replaces the current state */
  constructor(
    private readonly sessionParameters: SessionParameters,
    private readonly replaceState: (state: BuiltState) => void,
    private readonly newSink: NewSink = (revisions, leases) => new StoreBuilder(revisions, leases),
  ) {
    this.#sessions = new Sessions(sessionParameters);
    this.#reader = new SnapshotReader({
      header: (header) => this.#open(header),
      session: (session) => this.#sessions.restore(session),
      request: (request) => this.#requests.add(request),
      keptRequests: (part) => this.addKeptRequests(part),
      entry: (entry) => this.#entries.add(entry),
      borders: (revisions) => asInvalid(() => this.#versions?.addBorders(revisions)),
      lease: (lease) => this.#versions?.leases.restore(lease),
      version: (kind, version) => asInvalid(() => this.#versions?.add(kind, version)),
    });
  }

  take(chunk: Uint8Array): void {
    this.#whileBuilding(() => {
      if (chunk.length > chunkLimitBytes) {
        throw new InvalidSnapshot(`a chunk has ${chunk.length} bytes; the limit is ${chunkLimitBytes}`);
      }
      const content = decodeChunk(chunk);
      this.#reader.take(content);
      if (content.kind !== 'footer') {
        this.#hash.bytes(chunk);
      } else if (Buffer.compare(encodeChunk(content), chunk) !== 0) {
        throw new InvalidSnapshot('its footer is not encoded canonically');
      }
    });
  }

  finish(): { readonly through: Slot | undefined; readonly digest: Uint8Array } {
    return this.#whileBuilding(() => {
      const { completed } = this.#reader;
      if (completed === undefined) throw new InvalidSnapshot('it has no footer');
      const { stateVersion, through, membership, limits, clusterId } = completed.header;
      const version = stateVersionOf(stateVersion);
      const administration = this.#reader.administration();
      const rest = {
        administration,
        sessions: this.#sessions,
        requests: this.#requests,
        version,
        membership,
        limits,
      };
      const digest = digestOf({ ...rest, store: this.#versions ?? this.#entries.counters });
      const checksum = snapshotChecksum(digest, this.#hash);
      if (Buffer.compare(checksum, completed.checksum) !== 0) {
        throw new InvalidSnapshot(
          `its digest and hash are ${toHex(completed.checksum)}, but its content yields ${toHex(checksum)}`,
        );
      }
      const store = this.#versions ? new VersionedTexts(this.#versions.finish()) : this.#entries.finish();
      this.#phase = { kind: 'finished', state: { store, ...rest, through, clusterId } };
      return { through, digest };
    });
  }

  /** Can also follow `finish`, for blocks that were stored apart from the chunks. */
  addKeptRequests({ blocks, forgotten }: KeptView): void {
    const { kept } = this.#requests;
    kept.addForgotten(forgotten);
    for (const block of blocks) asInvalid(() => kept.restore(block));
  }

  /** The state that `install` would install. */
  snapshot(): ViewSnapshot {
    if (this.#phase.kind !== 'finished') throw new Error('the snapshot is not finished');
    const { store, sessions, requests, ...rest } = this.#phase.state;
    const { sessionParameters } = this;
    return createSnapshot({
      ...rest,
      sessionParameters,
      store: store.snapshot(),
      sessions: sessions.view(),
      requests: requests.view(),
    });
  }

  install(): void {
    if (this.#phase.kind !== 'finished') throw new Error('only a finished snapshot can be installed');
    this.replaceState(this.#phase.state);
    this.#phase = { kind: 'over', why: 'it was installed' };
  }

  #open(header: SnapshotHeader): void {
    checkHeader(header, this.sessionParameters);
    this.header = header;
    if (header.revisions !== undefined) {
      const { lastRenewal, ...revisions } = header.revisions;
      this.#versions = this.newSink(revisions, new Leases(lastRenewal), stateVersionOf(header.stateVersion));
    }
    this.#sessions = new Sessions(this.sessionParameters, {
      firstClientId: header.firstClientId,
      nextClientId: header.nextClientId,
      uses: header.sessionUses,
    });
  }

  #whileBuilding<Value>(work: () => Value): Value {
    if (this.#phase.kind !== 'building') {
      const why = this.#phase.kind === 'over' ? this.#phase.why : 'it was finished';
      throw new Error(`the snapshot accepts no more chunks: ${why}`);
    }
    try {
      return work();
    } catch (error) {
      this.#phase = { kind: 'over', why: String(error) };
      throw error;
    }
  }
}
