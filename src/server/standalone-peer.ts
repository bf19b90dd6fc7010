import type { Client } from '@grpc/grpc-js';
import { realClock } from '../nodejs/clock.js';
import { engineJournal, piggybackPeerRecords } from '../replica/directory/membership-store.js';
import { recordedPeers } from '../replica/directory/peer-records.js';
import { replicaId, type ReplicaId } from '../replicated-log/ids.js';
import { PeerRegistry } from '../replicated-log/peer-registry.js';
import { parseAddress } from '../rpc/address.js';
import type { Server } from '../rpc/server.js';
import { crashProcess } from '../runtime/errors.js';
import type { Disk } from '../storage/disk.js';
import type { Journal } from '../storage/journal.js';
import type { LogRecord } from '../storage/wal/record.js';
import type { RecoveredLog } from '../storage/wal/write-ahead-log.js';
import { refuseExposure, type ExposureOptions } from './exposure.js';
import { serverFactory, type IncomingCallOptions } from './interceptors/option.js';
import { checkMembers, type MemberOption } from '../bootstrap/members.js';
import { openPeerChannel } from './peer-channel.js';
import { openStorage, type ReplicaStorage } from './storage.js';

/** Options of a Paxos or OmniPaxos peer without the key/value service. */
export interface StandalonePeerOptions extends IncomingCallOptions, ExposureOptions {
  /** All members, this peer included. */
  readonly peers: readonly MemberOption[];
  /** This peer's own id. */
  readonly me: number;
  /** Default: derived from the member list, so that peers with different lists refuse each other. */
  readonly clusterId?: string;
  /**
   * Directory for the peer's promises and votes; created if missing. Without it, they are in memory, and a peer that was
   * closed must not be started again with the same id (R1).
   */
  readonly dataDirectory?: string;
  /** Called once, after an I/O error has closed the peer. Default: raise the error as an unhandled rejection. */
  readonly onFailure?: (error: unknown) => void;
  /** For tests: intercepts disk access. */
  readonly wrapDisk?: (disk: Disk) => Disk;
}

/** A standalone peer that listens on its own address. */
export interface RunningStandalonePeer<Peer> {
  readonly peer: Peer;
  /** Stops the peer and releases its address. */
  close(): Promise<void>;
}

export interface StandalonePeerContext {
  readonly registry: PeerRegistry;
  /** Channels to the other members. */
  readonly channels: ReadonlyMap<ReplicaId, Client>;
  readonly journal: Journal<LogRecord>;
  /** Undefined if the peer runs in memory. */
  readonly recovered: RecoveredLog | undefined;
  /** Must be called with the error that closed the peer. */
  readonly fatal: (error: unknown) => void;
}

export interface ClosablePeer {
  /** @param failure the error that pending calls fail with, if any */
  close(failure?: { readonly error: unknown }): void;
}

/** A consensus protocol whose peers can run without the key/value store and the hello protocol. */
export interface StandaloneProtocol<Peer extends ClosablePeer> {
  /** Part of the identity of a directory and of a cluster. */
  readonly name: string;
  open(context: StandalonePeerContext): Peer;
  serve(server: Server, peer: Peer): void;
}

/**
 * Starts a standalone peer. It has no hello protocol, so the caller must ensure that the peer returns with the data
 * directory that it voted with (R11).
 * @throws OptionsError if the list cannot work
 * @throws ListenError if the address is taken
 * @throws DirectoryMismatch, DirectoryInUse, StorageDamage
 */
export async function startStandalonePeer<Peer extends ClosablePeer>(
  options: StandalonePeerOptions,
  protocol: StandaloneProtocol<Peer>,
): Promise<RunningStandalonePeer<Peer>> {
  const members = checkMembers(options.peers, options.me);
  const me = replicaId(options.me);
  const own = members.filter(({ id }) => id === me);
  refuseExposure(
    own.map(({ address }) => ({ address, option: undefined })),
    options,
  );
  const newServer = await serverFactory(options);
  let peer: Peer | undefined;
  let hasFailed = false;
  const fatal = (error: unknown) => {
    if (hasFailed) return;
    hasFailed = true;
    peer?.close({ error });
    (options.onFailure ?? crashProcess)(error);
  };
  // The next append cannot report this error: on a full disk it would be refused before it fails.
  const storage = await openStorage({ ...options, me, members, engine: protocol.name, onDiskFailure: fatal });
  const { directory } = storage;
  const registry = newRegistry(storage, members, me);
  const others = members.filter(({ id }) => id !== me);
  const channels = new Map(others.map(({ id, address }) => [id, openPeerChannel(address)]));
  const server = newServer();
  const close = async () => {
    peer?.close();
    for (const channel of channels.values()) channel.close();
    await server.close(0);
    await directory?.log.close();
    await storage.release();
  };
  try {
    peer = protocol.open({
      registry,
      channels,
      journal: engineJournal(directory),
      recovered: directory?.recovered,
      fatal,
    });
    protocol.serve(server, peer);
    await server.listen(parseAddress(registry.addressOf(me)));
    return { peer, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Restores the peers' incarnations from the data directory. */
function newRegistry(storage: ReplicaStorage, members: PeerRegistry['members'], me: ReplicaId): PeerRegistry {
  const { directory, clusterId, incarnation } = storage;
  const registry = new PeerRegistry({
    members,
    me,
    clusterId,
    incarnation,
    clock: realClock,
    handshake: 'none',
    ...(directory && { recorded: recordedPeers(directory.recovered.records) }),
  });
  if (directory !== undefined) piggybackPeerRecords(directory, registry);
  return registry;
}
