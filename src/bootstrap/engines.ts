import type { Client } from '@grpc/grpc-js';
import type { RecoveredOmnipaxos } from '../engines/omnipaxos/recovery.js';
import { omnipaxosLink, serveOmnipaxosPeer, type OmnipaxosLink } from '../engines/omnipaxos/service.js';
import type { PaxosLink } from '../engines/paxos/messages.js';
import type { RecoveredPaxos } from '../engines/paxos/recovery.js';
import { paxosLink, servePaxosPeer } from '../engines/paxos/service.js';
import { DirectoryMismatch } from '../replica/directory/identity.js';
import type { Engine, EngineFactory, EngineName, RecoveredEngine } from '../replica/engine/engine.js';
import { omnipaxosEngine, type OmnipaxosEngine } from '../replica/engine/omnipaxos-engine.js';
import { paxosEngine, type PaxosEngine } from '../replica/engine/paxos-engine.js';
import { Replica } from '../replica/replica.js';
import type { ReplicaSettings } from '../replica/replica-options.js';
import type { ReplicaId } from '../replicated-log/ids.js';
import type { Member, PeerRegistry } from '../replicated-log/peer-registry.js';
import type { Server } from '../rpc/server.js';
import { peerServiceLink } from './peer-service.js';

export const paxosOverGrpc: EngineOverGrpc<PaxosLink, RecoveredPaxos, PaxosEngine> = {
  factory: paxosEngine,
  serve: (server, { peer }) => servePaxosPeer(server, peer),
  link: paxosLink,
};

export const omnipaxosOverGrpc: EngineOverGrpc<OmnipaxosLink, RecoveredOmnipaxos, OmnipaxosEngine> = {
  factory: omnipaxosEngine,
  serve: (server, { peer }) => serveOmnipaxosPeer(server, peer.registry, (stream) => peer.accept(stream)),
  link: omnipaxosLink,
};

/** An engine with its gRPC services and clients. */
export interface EngineOverGrpc<
  Link extends object,
  Recovered extends RecoveredEngine,
  Opened extends Engine,
> {
  readonly factory: EngineFactory<Link, Recovered, Opened>;
  serve(server: Server, engine: Opened): void;
  link(registry: PeerRegistry, peer: ReplicaId, channel: Client): Link;
}

/** An open replica, and a function that adds its engine's services to a gRPC server. */
export interface OpenedReplica {
  readonly replica: Replica;
  readonly serveEngine: (server: Server) => void;
}

type StoredValues = EngineFactory<never, RecoveredEngine, Engine>['storedValues'];

/** An engine without its type parameters, to start a replica of any engine. */
export interface StartableEngine {
  readonly name: EngineName;
  readonly storedValues: StoredValues;
  /**
   * Opens a replica.
   * @param channelTo opens the channel to a peer; called once for each peer
   * @throws StorageDamage
   */
  openReplica(settings: ReplicaSettings, channelTo: (peer: Member) => Client): Promise<OpenedReplica>;
}

function startable<Link extends object, Recovered extends RecoveredEngine, Opened extends Engine>(
  engine: EngineOverGrpc<Link, Recovered, Opened>,
): StartableEngine {
  const { factory } = engine;
  return {
    name: factory.name,
    storedValues: (log, coveredThrough) => factory.storedValues(log, coveredThrough),
    openReplica: async (settings, channelTo) => {
      const replica = await Replica.open({
        ...settings,
        engine: factory,
        link: (peer, registry) => {
          const channel = channelTo(peer);
          return {
            ...engine.link(registry, peer.id, channel),
            ...peerServiceLink(registry, peer.id, channel),
          };
        },
      });
      return { replica, serveEngine: (server) => engine.serve(server, replica.engine) };
    },
  };
}

export const engines = {
  paxos: startable(paxosOverGrpc),
  omnipaxos: startable(omnipaxosOverGrpc),
} satisfies Record<EngineName, StartableEngine>;

/** The engine that a data directory belongs to. @throws DirectoryMismatch if it belongs to a standalone peer */
export function engineNamed(name: string): StartableEngine {
  const engine = Object.values(engines).find((candidate) => candidate.name === name);
  if (engine !== undefined) return engine;
  throw new DirectoryMismatch(`the data directory belongs to a standalone peer (${name}), not to a replica`);
}
