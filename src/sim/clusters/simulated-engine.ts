import type { Message as OmnipaxosMessage } from '../../engines/omnipaxos/messages.js';
import type { RecoveredOmnipaxos } from '../../engines/omnipaxos/recovery.js';
import type { OmnipaxosLink } from '../../engines/omnipaxos/service.js';
import type { PaxosLink, Prepare } from '../../engines/paxos/messages.js';
import type { RecoveredPaxos } from '../../engines/paxos/recovery.js';
import type { Engine, EngineFactory, EngineName, RecoveredEngine } from '../../replica/engine/engine.js';
import { omnipaxosEngine, type OmnipaxosEngine } from '../../replica/engine/omnipaxos-engine.js';
import { paxosEngine, type PaxosEngine } from '../../replica/engine/paxos-engine.js';
import { Replica } from '../../replica/replica.js';
import type { CommonLink, ReplicaSettings } from '../../replica/replica-options.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { Member, PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { Call, Duplex, DuplexEvents, OpenDuplex } from '../../rpc/call.js';
import type { Impostor } from '../faults/impostor.js';
import type { MonitorOptions, VotingMonitor } from '../monitors/monitor.js';
import { OmnipaxosMonitor } from '../monitors/omnipaxos.js';
import { PaxosMonitor } from '../monitors/paxos.js';

/** Creates a unary method of a link from the handler at the remote engine. */
export type UnaryTransport<Opened extends Engine> = <Request, Reply>(
  name: string,
  handle: (engine: Opened, request: Envelope<Request>) => Promise<Envelope<Reply>>,
) => Call<Envelope<Request>, Envelope<Reply>>;

/** Creates the streams of a link from the accept function of the remote engine. */
export type StreamTransport<Opened extends Engine> = <Message>(
  name: string,
  accept: (engine: Opened, stream: Duplex<Envelope<Message>>) => DuplexEvents<Envelope<Message>>,
  onSend: (process: string, message: Envelope<Message>) => void,
) => OpenDuplex<Envelope<Message>>;

/** Simulated connection to one peer. */
export interface PeerTransport<Opened extends Engine> {
  readonly common: CommonLink;
  readonly peer: ReplicaId;
  readonly call: UnaryTransport<Opened>;
  readonly stream: StreamTransport<Opened>;
}

/** Connects one engine to the simulator: its transport, its monitor, and access to its state. */
interface EngineAdapter<
  Link extends object,
  Recovered extends RecoveredEngine,
  Opened extends Engine,
  Monitor extends VotingMonitor,
> {
  readonly kind: EngineFactory<Link, Recovered, Opened>;
  readonly newMonitor: (options: MonitorOptions) => Monitor;
  readonly link: (transport: PeerTransport<Opened>, monitor: Monitor, impostor: Impostor | undefined) => Link;
  /** Checks the replica's persisted state against the messages it has sent. */
  readonly checkPersistedState: (replicaId: ReplicaId, engine: Opened, monitor: Monitor) => void;
  /** The value decided in a slot; undefined if unknown or compacted. */
  readonly decidedValue: (engine: Opened, slot: Slot) => Uint8Array | undefined;
  /** Last slot through which the state can be rebuilt from disk; undefined if there is none. */
  readonly durableThrough: (engine: Opened) => Slot | undefined;
  /** The votes in undecided slots, if the engine votes on single slots. */
  readonly openVotes?: (engine: Opened) => readonly Prepare[];
}

/** A replica of a simulated cluster, independent of the engine. */
export interface SimulatedReplica {
  readonly replica: Replica;
  readonly decidedValue: (slot: Slot) => Uint8Array | undefined;
  /** Last slot through which the state can be rebuilt from disk; undefined if there is none. */
  readonly durableThrough: () => Slot | undefined;
  readonly openVotes: () => readonly Prepare[];
  /** Checks the persisted state against the messages the replica has sent. */
  readonly checkPersistedState: () => void;
}

/** Opens the replicas of one cluster. One monitor observes all of them. */
export interface SimulatedEngine {
  readonly name: EngineName;
  readonly monitor: VotingMonitor;
  open(settings: ReplicaSettings, openTransport: OpenTransport): Promise<SimulatedReplica>;
}

/** Creates the transport to a peer. `at` returns the remote engine, or throws if none is running. */
export type OpenTransport = <Opened extends Engine>(
  peer: Member,
  registry: PeerRegistry,
  at: (replica: Replica) => Opened,
) => PeerTransport<Opened>;

function simulatedEngine<
  Link extends object,
  Recovered extends RecoveredEngine,
  Opened extends Engine,
  Monitor extends VotingMonitor,
>(
  engine: EngineAdapter<Link, Recovered, Opened, Monitor>,
  options: MonitorOptions,
  impostor: Impostor | undefined,
): SimulatedEngine {
  const { kind, link, newMonitor, checkPersistedState, decidedValue, durableThrough, openVotes } = engine;
  const monitor = newMonitor(options);
  // Recovers the concrete engine type of a replica.
  const engines = new WeakMap<Replica, Opened>();
  const engineOf = (replica: Replica): Opened => {
    const opened = engines.get(replica);
    if (opened === undefined)
      throw new RangeError(`replica ${replica.registry.me} belongs to another cluster`);
    return opened;
  };
  return {
    name: kind.name,
    monitor,
    open: async (settings, openTransport) => {
      const replica = await Replica.open({
        ...settings,
        engine: kind,
        link: (peer, registry) => {
          const transport = openTransport(peer, registry, engineOf);
          return { ...link(transport, monitor, impostor), ...transport.common };
        },
      });
      engines.set(replica, replica.engine);
      return {
        replica,
        decidedValue: (slot) => decidedValue(replica.engine, slot),
        durableThrough: () => durableThrough(replica.engine),
        openVotes: () => openVotes?.(replica.engine) ?? [],
        checkPersistedState: () => checkPersistedState(settings.me, replica.engine, monitor),
      };
    },
  };
}

const paxos: EngineAdapter<PaxosLink, RecoveredPaxos, PaxosEngine, PaxosMonitor> = {
  kind: paxosEngine,
  newMonitor: (options) => new PaxosMonitor(options),
  link: ({ peer: to, call }, monitor, impostor) => ({
    prepare: call('prepare', async ({ peer }, request) => {
      impostor?.beforeCall(request, (forged) => peer.handlePrepare(forged));
      monitor.onProposal(request.header, request.body);
      const before = monitor.sentVote(to, request.body.slot);
      const reply = await peer.handlePrepare(request);
      monitor.onPrepareReply(request.body, reply, before);
      return reply;
    }),
    accept: call('accept', async ({ peer }, request) => {
      impostor?.beforeCall(request, (forged) => peer.handleAccept(forged));
      const { slot, prepare } = request.body;
      monitor.onProposal(request.header, request.body);
      if (prepare !== undefined) monitor.onProposal(request.header, prepare);
      const before = monitor.sentVote(to, slot);
      const beforePrepare = monitor.sentVote(to, prepare?.slot ?? slot);
      const reply = await peer.handleAccept(request);
      monitor.onAcceptReply(request.body, reply, before);
      const { header, body } = reply;
      if (prepare !== undefined && body.prepared !== undefined)
        monitor.onPrepareReply(prepare, { header, body: body.prepared }, beforePrepare);
      return reply;
    }),
    decide: call('decide', ({ peer }, request) => {
      impostor?.beforeCall(request, (forged) => peer.handleDecide(forged));
      return peer.handleDecide(request);
    }),
    learn: call('learn', ({ peer }, request) => peer.handleLearn(request)),
    reach: call('reach', ({ peer }, request) => peer.handleReach(request)),
    submit: call('submit', ({ peer }, request) => peer.handleSubmit(request)),
  }),
  checkPersistedState: (replicaId, { peer }, monitor) => {
    const open = new Map(peer.openInstances());
    monitor.checkPersistedState(replicaId, (slot) => {
      // Damage may have destroyed votes up to this slot; the replica abstains there.
      if (slot <= (peer.abstention?.last ?? -1) || peer.status(slot).kind !== 'pending') return undefined;
      const acceptor = open.get(slot)?.acceptor;
      return acceptor?.phase === 'decided'
        ? undefined
        : { promised: acceptor?.promised, vote: acceptor?.vote };
    });
  },
  decidedValue: ({ peer }, slot) => {
    const status = peer.status(slot);
    return status.kind === 'decided' ? status.value : undefined;
  },
  durableThrough: ({ peer }) => peer.durablyDecidedThrough,
  openVotes: ({ peer }) =>
    peer
      .liveRecords()
      .flatMap((record) =>
        record.kind === 'vote' ? [{ slot: record.slot, ballot: record.vote.ballot }] : [],
      ),
};

const omnipaxos: EngineAdapter<OmnipaxosLink, RecoveredOmnipaxos, OmnipaxosEngine, OmnipaxosMonitor> = {
  kind: omnipaxosEngine,
  newMonitor: (options) => new OmnipaxosMonitor(options),
  link: ({ stream }, monitor, impostor) => ({
    exchange: stream<readonly OmnipaxosMessage[]>(
      'exchange',
      ({ peer }, opened) => {
        const events = peer.accept(opened);
        return impostor?.onStream(events) ?? events;
      },
      (process, { header, body }) => {
        for (const message of body) monitor.onMessage(header, process, message);
      },
    ),
  }),
  checkPersistedState: (replicaId, { peer }, monitor) => {
    const { log } = peer.core;
    // A damaged log may lack entries; the replica reports that, and no quorum counts it.
    if (log.isIntact) monitor.checkPersistedState(replicaId, log);
  },
  decidedValue: ({ peer }, slot) => {
    const { entries, decidedEnd } = peer.core.log;
    return slot < decidedEnd ? entries.at(slot) : undefined;
  },
  durableThrough: ({ peer }) => (peer.durablyDecidedEnd === 0 ? undefined : peer.durablyDecidedEnd - 1),
};

/** Creates the engine of a new cluster. */
export const newSimulatedEngine = (
  name: EngineName,
  options: MonitorOptions,
  impostor?: Impostor,
): SimulatedEngine =>
  name === 'paxos'
    ? simulatedEngine(paxos, options, impostor)
    : simulatedEngine(omnipaxos, options, impostor);
