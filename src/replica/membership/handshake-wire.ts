import type {
  Hello as HelloMessage,
  HelloRequest,
  HelloResponse,
  Member as MemberMessage,
} from '../../../gen/synod/peer/v1/peer.js';
import { incarnation, replicaId } from '../../replicated-log/ids.js';
import { listingProblem } from '../../replicated-log/membership-check.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import { headerFromWire, headerToWire, optionalSlot } from '../../replicated-log/wire.js';
import { formatAddress, parseAddress } from '../../rpc/address.js';
import type { Codec } from '../../rpc/peer-method.js';
import { leaseReportFromWire, leaseReportToWire } from '../leases/wire.js';
import { requestLimitsProblem } from '../../state/limits.js';
import type { Hello, LimitsProposal, MemberListing } from './handshake.js';

export const memberToWire = ({ id, address }: Member): MemberMessage => ({ replicaId: id, address });
export const memberFromWire = ({ replicaId: id, address }: MemberMessage): Member => ({
  id: replicaId(id),
  address: addressFromWire('peer', address),
});

const helloToWire = (hello: Hello): HelloMessage => ({
  reach: hello.lastSlot,
  applied: hello.applied,
  engine: hello.engine,
  members: hello.members.map(memberToWire),
  sessionParameters: { ...hello.sessionParameters },
  initialStateVersion: hello.initialStateVersion,
  minimumStateVersion: hello.minimumStateVersion,
  maximumStateVersion: hello.maximumStateVersion,
  stateVersion: hello.stateVersion,
  upgrade: hello.upgrade,
  unixTimeMs: hello.unixTimeMs,
  checkpoint: hello.checkpoint && { ...hello.checkpoint, digest: Buffer.from(hello.checkpoint.digest) },
  pins: hello.reportedPeers.map(({ replica, ...pin }) => ({ replicaId: replica, ...pin })),
  diskFull: hello.isDiskFull,
  diskWaitMs: hello.disk?.waitMs ?? 0,
  diskHanging: hello.disk?.isHanging ?? false,
  diverged: hello.hasDiverged,
  reachedMembers: hello.reachedMembers.map(memberToWire),
  lostVoters: [...hello.lostVoters],
  leases: hello.leases && leaseReportToWire(hello.leases),
  heapBytes: hello.proposedLimits?.heapBytes ?? 0,
  diskBytes: hello.proposedLimits?.diskBytes ?? 0,
  keepsHistory: hello.proposedLimits?.keepsHistory ?? false,
  quotaBytes: hello.proposedLimits?.quotaBytes ?? 0,
  requests: hello.proposedLimits?.requests,
  name: hello.listing?.name ?? '',
  clientUrls: [...(hello.listing?.clientUrls ?? [])],
  handoverRound: hello.handover?.round ?? 0,
  successor: hello.handover?.successor ?? 0,
  clientAddress: hello.clientAddress ?? '',
});

/** Longer than any socket path, and than any host name with a port. */
const addressLimit = 512;

/** @throws RangeError unless it is possible to connect to the address */
export function addressFromWire(use: 'client' | 'peer', text: string): string {
  if (text.length > addressLimit) {
    throw new RangeError(`the ${use} address has ${text.length} characters; the limit is ${addressLimit}`);
  }
  const address = parseAddress(text);
  if (address.kind === 'tcp' && address.port === 0)
    throw new RangeError(`${use} address ${text} has no port`);
  return formatAddress(address);
}

/** Longer than the digest of any state version. */
const digestLimitBytes = 256;

function checkpointFromWire(checkpoint: HelloMessage['checkpoint']): HelloMessage['checkpoint'] {
  const length = checkpoint?.digest.length;
  if (length === 0 || (length ?? 0) > digestLimitBytes) throw new Error(`a digest has ${length} bytes`);
  return checkpoint;
}

function proposalFromWire({
  heapBytes,
  quotaBytes,
  requests,
  diskBytes,
  keepsHistory,
}: HelloMessage): LimitsProposal {
  const problem = requestLimitsProblem(requests);
  if (problem !== undefined) throw new Error(problem);
  return {
    heapBytes,
    quotaBytes,
    ...(requests && { requests }),
    ...(diskBytes > 0 && { diskBytes }),
    ...(keepsHistory && { keepsHistory }),
  };
}

/** @throws RangeError if it is too long for a Hello */
export function checkedListing({ name, clientUrls }: MemberListing): MemberListing {
  const problem = listingProblem({ name, clientUrls });
  if (problem !== undefined) throw new RangeError(problem);
  return { name, clientUrls };
}

function helloFromWire(message: HelloMessage | undefined): Hello {
  if (message?.sessionParameters === undefined)
    throw new Error('the Hello is empty or has no session parameters');
  return {
    lastSlot: optionalSlot('slot', message.reach),
    applied: optionalSlot('slot', message.applied),
    engine: message.engine,
    members: message.members.map((member) => ({ id: replicaId(member.replicaId), address: member.address })),
    sessionParameters: message.sessionParameters,
    initialStateVersion: Math.max(1, message.initialStateVersion),
    minimumStateVersion: message.minimumStateVersion,
    maximumStateVersion: message.maximumStateVersion,
    stateVersion: message.stateVersion,
    ...(message.upgrade && { upgrade: message.upgrade }),
    ...(message.unixTimeMs !== undefined && { unixTimeMs: message.unixTimeMs }),
    checkpoint: checkpointFromWire(message.checkpoint),
    reportedPeers: message.pins.map((pin) => ({
      replica: replicaId(pin.replicaId),
      incarnation: incarnation(pin.incarnation),
      earlierDurableLsn: pin.earlierDurableLsn,
      bootCounter: pin.bootCounter,
      durableLsn: pin.durableLsn,
      ...(pin.loneClusterId && { loneClusterId: pin.loneClusterId }),
    })),
    isDiskFull: message.diskFull,
    ...(message.diverged === true && { hasDiverged: true }),
    ...(message.diskWaitMs > 0 && { disk: { waitMs: message.diskWaitMs, isHanging: message.diskHanging } }),
    reachedMembers: message.reachedMembers.map(memberFromWire),
    lostVoters: message.lostVoters.map(replicaId),
    ...(message.leases && { leases: leaseReportFromWire(message.leases) }),
    ...(message.heapBytes > 0 && { proposedLimits: proposalFromWire(message) }),
    ...(message.name !== '' && { listing: checkedListing(message) }),
    ...(message.successor > 0 && {
      handover: { successor: replicaId(message.successor), round: message.handoverRound },
    }),
    clientAddress:
      message.clientAddress === '' ? undefined : addressFromWire('client', message.clientAddress),
  };
}

/** HelloRequest and HelloResponse have one shape. */
export const helloCodec: Codec<Hello, HelloRequest & HelloResponse> = {
  write: ({ header, body }) => ({ header: headerToWire(header), hello: helloToWire(body) }),
  read: (message) => ({ header: headerFromWire(message.header), body: helloFromWire(message.hello) }),
};
