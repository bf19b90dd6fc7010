// What must hold before etcd is fenced. A dry run and a move use the same checks, so that they cannot disagree.

import type { ApplyResponse, RelayRoute } from '../../gen/synod/admin/v1/admin.js';
import { formatAddress } from '../rpc/address.js';
import { isRelay } from '../rpc/relay-probe.js';
import type { Auth } from '../state/auth/auth.js';
import type { MigrationOptions } from './copy.js';
import { loginObstacle, type Login } from './login.js';
import { findMembers, type FoundMember } from './members.js';
import { otherSource } from './target.js';
import { relayProblem, type RelayTarget } from './relays.js';
import type { EtcdServers } from './server.js';
import { dropsAuthChecks, isAuthEnabled, isNearQuota, metricOf, yieldsToNoSpace } from './weak-fences.js';

export interface FenceOptions extends MigrationOptions {
  readonly servers: EtcdServers;
  /** The member id that this attempt invents for its alarm. */
  readonly alarmId: string;
  /** Whether the calls to Synod identify a user. */
  readonly hasCredentials: boolean;
  /** That of the calls to Synod. */
  readonly login: Login;
  /** Goes on although the fence has lapsed, or although an address cannot be checked. */
  readonly acceptsLoss: boolean;
  /** Fences an etcd that then lets any user change users and roles. */
  readonly acceptsAuthRisk: boolean;
  readonly onNote: (text: string) => void;
}

export interface Findings {
  readonly obstacles: string[];
  readonly warnings: string[];
}

export const silentRelay = (id: number): string =>
  `replica ${id} of Synod may relay clients to etcd, and does not respond; start it, or stop it for good and remove it`;

const needsCredentials =
  "etcd's authentication will apply in Synod once it opens; give --user or --cert of a user with the role root";

const locksClientsOut =
  "Synod's access file would lock out etcd's clients, which need no user now; run `synod unprotect` unless Synod is already closed for the move, and restart it without --access";

const admitsAnybody =
  'only client certificates protect etcd, and this command has none for Synod, so anybody might read the keys there; start Synod with --client-cert-auth, and give --cert. If etcd admits clients without a certificate, omit --from-cert';

/**
 * Describes who would wrongly be locked out or admitted once Synod has these users; undefined if no client would be. The command must go on
 * after the opening.
 */
export async function accessObstacle(
  { hasCredentials, login, isEtcdStricter }: FenceOptions,
  { hasAccessFile }: ApplyResponse,
  auth: Auth,
): Promise<string | undefined> {
  if (hasAccessFile) return auth.isEnabled ? undefined : locksClientsOut;
  if (isEtcdStricter && !auth.isEnabled) return admitsAnybody;
  // `checkSource` reports missing credentials, before any snapshot.
  return hasCredentials ? loginObstacle(login, auth) : undefined;
}

function addUnchecked(findings: Findings, { acceptsLoss }: FenceOptions, problem: string): void {
  if (acceptsLoss) findings.warnings.push(problem);
  else findings.obstacles.push(`${problem}, or give --accept-loss to move without that check`);
}

/** A relay would hold the calls of the command during the pause. */
async function relayedSource(
  { etcd, servers }: FenceOptions,
  { relays }: ApplyResponse,
): Promise<string | undefined> {
  if (relays.length === 0) return undefined;
  const addresses = servers.named.map(({ address }) => address);
  const found = await Promise.all(addresses.map((one) => isRelay(one, etcd.timeoutMs, etcd.signal)));
  etcd.signal.throwIfAborted();
  const address = addresses.find((_, index) => found[index]);
  return address && `${formatAddress(address)} is a relay of Synod; give etcd's own addresses in --from`;
}

async function checkRelay(
  findings: Findings,
  options: FenceOptions,
  target: RelayTarget,
  route: RelayRoute,
): Promise<void> {
  const problem = await relayProblem(options.servers, target, route);
  if (problem?.isCertain === true) findings.obstacles.push(problem.text);
  else if (problem !== undefined) addUnchecked(findings, options, problem.text);
}

async function checkQuota(
  findings: Findings,
  options: FenceOptions,
  { server, response }: FoundMember,
): Promise<void> {
  if (response === undefined || !yieldsToNoSpace(response.status)) return;
  const { version, dbSize } = response.status;
  const risk = `in etcd ${version} the alarm NOSPACE ends the fence`;
  const quotaBytes = await metricOf(server, 'etcd_server_quota_backend_bytes');
  if (quotaBytes === undefined)
    addUnchecked(
      findings,
      options,
      `${server.calls.name} serves no /metrics, so its quota is unknown, and ${risk}; serve them at its client URL, or upgrade etcd to 3.6`,
    );
  else if (isNearQuota(Number(dbSize), quotaBytes))
    findings.obstacles.push(
      `${server.calls.name} has ${dbSize} bytes, which is near its quota of ${quotaBytes}, and ${risk}; compact and defragment it, raise --quota-backend-bytes, or upgrade etcd to 3.6`,
    );
}

async function checkAuth(
  findings: Findings,
  options: FenceOptions,
  members: readonly FoundMember[],
): Promise<void> {
  if (!(await isAuthEnabled(options.etcd))) return;
  if (!options.hasCredentials) findings.obstacles.push(needsCredentials);
  const weak = members.find(({ response }) => response !== undefined && dropsAuthChecks(response.status));
  if (weak?.response === undefined) return;
  const risk = `under the fence, etcd ${weak.response.status.version} lets any user change users and roles, and so become root`;
  if (options.acceptsAuthRisk) findings.warnings.push(`${risk}; stop etcd soon after the changeover`);
  else findings.obstacles.push(`${risk}; upgrade etcd to 3.5.36 or later, or give --accept-auth-risk`);
}

/**
 * Checks etcd and the addresses that lead to it. Changes neither cluster.
 * @param state undefined if Synod cannot be asked
 */
export async function checkSource(
  options: FenceOptions,
  state: ApplyResponse | undefined,
  clusterId: string,
): Promise<Findings & { readonly members: readonly FoundMember[] }> {
  const findings: Findings = { obstacles: [], warnings: [] };
  const wrongSource = state && (otherSource(state, clusterId) ?? (await relayedSource(options, state)));
  if (wrongSource !== undefined) findings.obstacles.push(wrongSource);
  const { found: members, unchecked } = await findMembers(options.etcd, options.servers, clusterId);
  await checkAuth(findings, options, members);
  if (unchecked !== undefined)
    addUnchecked(
      findings,
      options,
      `these members of etcd do not respond, so their stop could not be confirmed: ${unchecked}; name each member in --from with its correct address, also one that is down`,
    );
  else
    for (const { server } of members.filter(({ response }) => response === undefined))
      findings.warnings.push(`${server.calls.name} does not respond, and is taken for a member that is down`);
  if (state !== undefined)
    for (const id of state.relays.filter(
      (relay) => !state.relayRoutes.some(({ replicaId }) => replicaId === relay),
    ))
      addUnchecked(
        findings,
        options,
        `replica ${id} has not recorded where its relay leads; restart it with its relay`,
      );
  const target = { flag: '--from', clusterId, members: members.map(({ server }) => server) } as const;
  await Promise.all([
    ...members.map((member) => checkQuota(findings, options, member)),
    ...(state?.relayRoutes ?? []).map((route) => checkRelay(findings, options, target, route)),
  ]);
  return { ...findings, members };
}
