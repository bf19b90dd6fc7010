import { PeerServiceService as definition } from '../../gen/synod/peer/v1/peer.js';
import { realClock } from '../nodejs/clock.js';
import { DirectoryMismatch, type DirectoryIdentity } from '../replica/directory/identity.js';
import { RemovedFromCluster } from '../replica/membership/admission.js';
import {
  joinedClusterFromWire,
  joinRequestToWire,
  type JoinRequest,
} from '../replica/membership/join-wire.js';
import type { JoinedCluster, JoinTerms } from '../replica/membership/operations.js';
import type { Replica } from '../replica/replica.js';
import type { Incarnation } from '../replicated-log/ids.js';
import { addressOfUrl, schemeOfUrl } from '../replicated-log/peer-urls.js';
import { formatAddress, parseAddress, type Address } from '../rpc/address.js';
import { CallError, type CallReason } from '../rpc/call-error.js';
import { openSingleUseChannel, unaryCall } from '../rpc/channel.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';
import type { ConnectionTls } from '../tls/connect.js';
import { peerAddressBeside } from './addresses.js';
import type { TlsForScheme } from './peer-channel.js';

/** No member of the cluster lets the replica join. */
export class JoinError extends Error {
  readonly code = 'SYNOD_CANNOT_JOIN';

  constructor(message: string) {
    super(message);
    this.name = 'JoinError';
  }
}

export interface JoinOptions extends JoinTerms {
  /** Addresses of members, for the other replicas or for clients, or their peer URLs. */
  readonly endpoints: readonly string[];
  /** The address of the new replica for the others. */
  readonly address: Address;
  readonly directory: Incarnation;
  /** The identity of a directory that has joined before. */
  readonly found: DirectoryIdentity | undefined;
  readonly tls: TlsForScheme;
  /** How long a new replica waits for a member that can register it. */
  readonly timeoutMs: number;
  readonly logger: Logger;
}

const attemptMs = 2000;
const retryMs = 200;
/** A member that responds, but does not accept the replica, is asked for so long. Waiting longer would only hide a mistake. */
const refusalLimitMs = 5000;
const warningIntervalMs = 5000;
const searchIntervalMs = 1000;

/**
 * Makes a new directory a learner, and waits for that while the cluster starts or has no majority. One that has joined before only gets
 * the present members, and goes on without them if no member answers.
 * @throws JoinError, DirectoryMismatch, RemovedFromCluster
 */
export async function joinCluster(options: JoinOptions): Promise<JoinedCluster> {
  const { endpoints, directory, found, timeoutMs, logger, needsReservation, listing } = options;
  const address = formatAddress(options.address);
  const request: JoinRequest = { directory, address, joined: found, needsReservation, listing };
  const deadlineMs = realClock.now() + timeoutMs;
  let warningMs = realClock.now() + warningIntervalMs;
  let refusedSinceMs: number | undefined;
  for (;;) {
    const answer = await askMembers(endpoints, request, options.tls);
    if (answer.kind === 'joined') return withOwnAddress(answer.cluster, address);
    const errors = [...answer.failures.values()];
    const postponed = errors.find(isPostponed);
    if (found !== undefined && postponed === undefined)
      return withOwnAddress({ ...found, founders: found.members }, address);
    const nowMs = realClock.now();
    const isRefused = postponed !== undefined || errors.every(isUnimplemented);
    refusedSinceMs = isRefused ? (refusedSinceMs ?? nowMs) : undefined;
    if (nowMs >= Math.min(deadlineMs, (refusedSinceMs ?? Infinity) + refusalLimitMs))
      throw postponed === undefined
        ? new JoinError(problemOf(endpoints, answer.failures))
        : refusalOf(postponed, request);
    if (nowMs >= warningMs) {
      warningMs = nowMs + warningIntervalMs;
      logger.warn('join-delayed', 'cannot join the cluster yet; retrying', {
        error: postponed?.message ?? problemOf(endpoints, answer.failures),
      });
    }
    await realClock.sleep(retryMs);
  }
}

/**
 * Asks the endpoints for the members while a replica has no contact with some voter. They may have started later than the replica, and
 * all addresses in its directory may be out of date. Stops the replica if it was removed.
 */
export async function searchMembers(
  { registry, fail }: Pick<Replica, 'registry' | 'fail'>,
  { endpoints, tls }: Pick<JoinOptions, 'endpoints' | 'tls'>,
  signal: AbortSignal,
): Promise<void> {
  const { me, clusterId, incarnation: directory } = registry;
  const request = { directory, address: registry.addressOf(me), joined: { replica: me, clusterId } };
  const search = async (endpoint: string) => {
    // The scheme of a URL may be out of date by now.
    const { members } = await askMember(addressOfUrl(endpoint), request, tls);
    if (signal.aborted) return;
    for (const member of members) registry.addProvisional(member);
    registry.suggestAddresses('configuration', members);
  };
  for (let attempt = 0; ; attempt += 1) {
    await realClock.sleep(searchIntervalMs, signal);
    if (signal.aborted) return;
    if (registry.countActive(2 * searchIntervalMs) === registry.epochs.current.voters.length) continue;
    await search(endpoints[attempt % endpoints.length] ?? '').catch((error: unknown) => {
      if (isRefusal(error) && error.reason === 'MEMBER_REMOVED') fail(refusalOf(error, request));
    });
  }
}

/** The answer can come from a member that has not applied the registration of the replica, or from before it moved. */
const withOwnAddress = (cluster: JoinedCluster, address: string): JoinedCluster => ({
  ...cluster,
  members: [
    ...cluster.members.filter(({ id }) => id !== cluster.replica),
    { id: cluster.replica, address },
  ].sort((one, other) => one.id - other.id),
});

/** The last error of each member. */
type Failures = ReadonlyMap<string, unknown>;

type Answer =
  | { readonly kind: 'joined'; readonly cluster: JoinedCluster }
  | { readonly kind: 'failed'; readonly failures: Failures };

/** Asks one member after the other. @throws JoinError, DirectoryMismatch, RemovedFromCluster if the cluster refuses the replica */
async function askMembers(
  endpoints: readonly string[],
  request: JoinRequest,
  tls: TlsForScheme,
): Promise<Answer> {
  const failures = new Map<string, unknown>();
  for (const endpoint of endpoints) {
    try {
      return { kind: 'joined', cluster: await askMember(endpoint, request, tls) };
    } catch (error) {
      if (isRefusal(error) && !isOfWipedMember(error, request)) throw refusalOf(error, request);
      failures.set(endpoint, error);
      // The next member may merely have no contact with the replica that has the address.
      if (isPostponed(error)) break;
    }
  }
  return { kind: 'failed', failures };
}

/**
 * For `synod etcd`, the directory decides to which cluster a member belongs. Another cluster at the address of a peer can be a founder
 * that has lost its data, and only the Hellos of this member stop it (R27).
 */
const isOfWipedMember = ({ reason }: CallError, { needsReservation }: JoinRequest): boolean =>
  reason === 'WRONG_CLUSTER' && needsReservation === true;

const refusals: ReadonlySet<CallReason> = new Set([
  'MEMBERS_REFUSED',
  'MEMBER_REMOVED',
  'WRONG_CLUSTER',
  'BAD_REQUEST',
]);

/** Whether the cluster has answered, so that another member would answer the same. */
const isRefusal = (error: unknown): error is CallError =>
  error instanceof CallError && refusals.has(error.reason);

/** Whether the cluster refuses the replica for now: its address belongs to a member that may just have stopped. */
const isPostponed = (error: unknown): error is CallError =>
  error instanceof CallError && error.reason === 'MEMBERS_NOT_READY';

function refusalOf({ reason, message, clusterId }: CallError, { joined }: JoinRequest): Error {
  if (reason === 'MEMBER_REMOVED') return new RemovedFromCluster(message);
  if (reason === 'WRONG_CLUSTER')
    return new DirectoryMismatch(
      `the data directory belongs to cluster ${joined?.clusterId}, but the members in --join belong to cluster ${clusterId}. ` +
        'If they have lost their data, stop them first. Otherwise choose another directory, or specify members of its cluster',
    );
  return new JoinError(`the cluster rejected the new replica: ${message}`);
}

/** An address for clients is as good as the peer address that belongs to it. */
async function askMember(url: string, request: JoinRequest, tlsFor: TlsForScheme): Promise<JoinedCluster> {
  const [endpoint, tls] = [addressOfUrl(url), tlsFor(schemeOfUrl(url))];
  try {
    return await ask(endpoint, request, tls);
  } catch (error) {
    const beside = peerAddressBeside(endpoint);
    if (isRefusal(error) || isPostponed(error) || beside === undefined) throw error;
    return await ask(beside, request, tls).catch((other: unknown) => {
      // A member that is busy or has no majority must not count as one that accepts no replicas, or the replica would soon give up.
      const isListening = !errorMessage(other).includes('ECONNREFUSED');
      if (isUnimplemented(error) && isListening) throw other;
      throw isRefusal(other) || isPostponed(other) || isUnimplemented(other) ? other : error;
    });
  }
}

async function ask(
  address: string,
  request: JoinRequest,
  tls: ConnectionTls | undefined,
): Promise<JoinedCluster> {
  const channel = openSingleUseChannel(parseAddress(address), [], tls);
  try {
    const call = unaryCall(channel, definition.join);
    // The check of a new directory adds reads to the write.
    const timeoutMs = request.joined === undefined ? 2 * attemptMs : attemptMs;
    return joinedClusterFromWire(await call(joinRequestToWire(request), { timeoutMs }));
  } finally {
    channel.close();
  }
}

const isUnimplemented = (error: unknown): boolean =>
  error instanceof CallError && error.code === 'UNIMPLEMENTED';

function problemOf(endpoints: readonly string[], failures: Failures): string {
  const unable = endpoints.filter((endpoint) => isUnimplemented(failures.get(endpoint)));
  if (unable.length > 0)
    return (
      `${unable.join(', ')} does not accept new replicas: specify the peer address of a replica, as shown by \`synod status\`, or upgrade ` +
      'the cluster if it runs an older version of Synod'
    );
  const problems = [...failures].map(([endpoint, error]) => `${endpoint}: ${errorMessage(error)}`).join('; ');
  return `no member of the cluster responded (${problems})`;
}
