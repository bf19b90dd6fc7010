import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { oldestServedVersion, stateVersions } from '../../state/versions.js';
import type { Hello } from './handshake.js';

interface Settings extends Pick<Hello, 'members' | 'sessionParameters' | 'proposedLimits' | 'listing'> {
  readonly directory:
    | { readonly initialStateVersion: number; readonly log: { readonly hasSpace: boolean } }
    | undefined;
  readonly initialStateVersion?: number;
  readonly holdStateVersion?: boolean;
  readonly unixTimeMs?: () => number;
  readonly overrides?: { readonly maximumStateVersion?: number };
}

/** The state version before slot 0. */
export const initialStateVersionOf = ({ directory, initialStateVersion }: Settings): number =>
  directory?.initialStateVersion ?? initialStateVersion ?? stateVersions.maximum;

/** The latest state version that a replica agrees to. While it holds, it still applies a raise that the log contains. */
function maximumStateVersionOf(settings: Settings, state: KeyValueStateMachine): number {
  const { maximumStateVersion = stateVersions.maximum } = settings.overrides ?? {};
  return settings.holdStateVersion ? Math.max(state.stateVersion, oldestServedVersion) : maximumStateVersion;
}

/** Creates a replica's Hello from its settings, its peers, its state, its log, and what its other parts report. */
export const ownHello = (
  settings: Settings,
  registry: PeerRegistry,
  state: KeyValueStateMachine,
  { lastSlot, applied }: Pick<Hello, 'lastSlot' | 'applied'>,
  parts: Pick<
    Hello,
    'engine' | 'checkpoint' | 'lostVoters' | 'leases' | 'handover' | 'disk' | 'hasDiverged' | 'upgrade'
  >,
): Hello => ({
  engine: parts.engine,
  checkpoint: parts.checkpoint,
  lostVoters: parts.lostVoters,
  leases: parts.leases,
  handover: parts.handover,
  disk: parts.disk,
  upgrade: parts.upgrade,
  ...(parts.hasDiverged === true && { hasDiverged: true }),
  clientAddress: registry.clientAddresses.get(registry.me),
  members: settings.members,
  sessionParameters: settings.sessionParameters,
  lastSlot,
  applied,
  initialStateVersion: initialStateVersionOf(settings),
  minimumStateVersion: stateVersions.minimum,
  maximumStateVersion: maximumStateVersionOf(settings, state),
  stateVersion: state.stateVersion,
  reportedPeers: registry.recordedPeers().map(({ replica, incarnation, log }) => ({
    replica,
    incarnation,
    bootCounter: log.bootCounter,
    durableLsn: log.durableLsn,
    earlierDurableLsn: log.earlierDurableLsn,
    loneClusterId: state.membership.replicas.find(({ id }) => id === replica)?.loneClusterId,
  })),
  isDiskFull: settings.directory?.log.hasSpace === false,
  reachedMembers: registry.reachedMembers,
  proposedLimits: settings.proposedLimits,
  listing: settings.listing,
  unixTimeMs: settings.unixTimeMs && Math.max(0, Math.floor(settings.unixTimeMs())),
});
