import type { Command } from 'commander';
import { randomBytes } from 'node:crypto';
import type { EngineName } from '../../replica/engine/engine.js';
import type { ClientCredentials } from '../../rpc/client-channel.js';
import { peerPortOffset } from '../../server/addresses.js';
import { defaultEngine } from '../../bootstrap/defaults.js';
import { checkEngineFlags, givenFlags } from '../engine-flags.js';
import { CommandFailure, exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { loopbackAddresses } from '../flags.js';
import { policyCommand } from '../member/commands.js';
import type { ServeFlags } from '../serve/flags.js';
import { readyLine, replicaLine, viewServiceLine } from '../serve/startup-lines.js';
import { compactionPolicyOf, type RetentionFlags } from '../serve/retention.js';
import { whenAborted, type Terminal } from '../terminal.js';
import { DevCluster, StartInterrupted } from './cluster.js';
import { certificateDirectory, existingSpares, openDevDirectory, type DevDirectory } from './directory.js';
import { DevGroups, existingGroups, furtherGroups, groupPortLimit } from './groups.js';
import { replicaExitMessage, viewServiceExitMessage } from './messages.js';
import { serveDevPage } from './page/serve.js';
import { issueDevCertificates, primaryBackupPlan, votingPlan, type DevPlan, type DevTls } from './plan.js';

type SharedFlag = 'engine' | 'electionTimeout' | 'pingInterval' | 'inMemory' | 'access' | 'logLevel';

export interface DevFlags extends RetentionFlags, Pick<ServeFlags, SharedFlag> {
  readonly replicas: number;
  readonly spares: number;
  readonly groups: number;
  readonly deadPings: number;
  readonly port: number;
  readonly dataDir: string;
  readonly rebuild?: number;
  readonly tls?: boolean;
}

/**
 * Runs a local cluster until Ctrl-C, or until all replicas have exited permanently.
 * @throws CommandFailure
 */
export async function devCommand(parsed: DevFlags, terminal: Terminal, command: Command): Promise<ExitCode> {
  terminal.runsUntilStopped?.();
  const given = givenFlags(command);
  // On a terminal, replicas log only problems by default: `dev` reports their starts and exits itself.
  const isQuiet = terminal.isInteractive && parsed.logLevel === 'info' && !given.has('logLevel');
  const flags: DevFlags = isQuiet ? { ...parsed, logLevel: 'warn' } : parsed;
  const { engine } = flags;
  checkEngineFlags(engine ?? defaultEngine, given);
  // A wrong retention is reported once, before a directory is created.
  compactionPolicyOf(flags);
  const addresses = replicaAddresses(flags);
  return engine === 'primary-backup'
    ? runCluster(primaryBackupPlan({ ...flags, addresses, tls: await tlsOf(flags) }), terminal)
    : runVotingCluster({ ...flags, engine }, addresses, terminal);
}

async function runVotingCluster(
  flags: Omit<DevFlags, 'engine'> & { readonly engine: EngineName | undefined },
  addresses: readonly string[],
  terminal: Terminal,
): Promise<ExitCode> {
  const { rebuild, replicas } = flags;
  if (rebuild !== undefined && rebuild > replicas) {
    throw wrongUsage(`there is no replica ${rebuild} to rebuild; the replicas are 1 to ${replicas}`);
  }
  const dataDirectory = flags.inMemory ? undefined : flags.dataDir;
  const data =
    dataDirectory === undefined
      ? inMemory(flags.engine)
      : await openDevDirectory(dataDirectory, flags, newClusterId);
  try {
    const { clusterId, engine } = data;
    const tls = await tlsOf(flags);
    const existing = await existingSpares(dataDirectory);
    const spareCount = Math.max(flags.spares, ...existing.map((index) => index + 1));
    const spares = replicaAddresses({ ...flags, replicas: replicas + spareCount })
      .slice(replicas)
      .map((address, index) => ({ address, isNew: !existing.includes(index) }));
    const groups = Math.max(flags.groups, await existingGroups(dataDirectory));
    if (groups > 1 && spareCount > 0)
      throw wrongUsage('spares and groups would use the same ports; give each its own --data-dir');
    if (groups > 1 && groups * replicas > groupPortLimit)
      throw wrongUsage(
        `all groups together can have ${groupPortLimit} replicas; lower --groups or --replicas`,
      );
    const options = { ...flags, addresses, spares, clusterId, engine, dataDirectory, rebuild, tls };
    replicaAddresses({ ...flags, replicas: groups * replicas });
    return await runCluster(votingPlan(options), terminal, furtherGroups(options, flags.port), groups);
  } finally {
    await data.close();
  }
}

const tlsOf = async ({ tls, dataDir }: Pick<DevFlags, 'tls' | 'dataDir'>): Promise<DevTls | undefined> =>
  tls ? issueDevCertificates(certificateDirectory(dataDir)) : undefined;

const newClusterId = (): string => randomBytes(16).toString('hex');
const inMemory = (engine = defaultEngine): DevDirectory => ({
  clusterId: newClusterId(),
  engine,
  close: () => Promise.resolve(),
});

/** @throws CommandFailure when all replicas have exited permanently */
async function runCluster(
  plan: DevPlan,
  terminal: Terminal,
  furtherPlans: readonly DevPlan[] = [],
  groupCount = 1,
): Promise<ExitCode> {
  terminal.note(groupCount > 1 ? `${groupCount} groups, each of ${plan.startupNotice}` : plan.startupNotice);
  let announced = false;
  const supervised = (ownPlan: DevPlan, label = ''): DevCluster => {
    const own: DevCluster = new DevCluster({
      plan: ownPlan,
      onReplicaExit: ({ process }, exit, action) =>
        terminal.note(label + replicaExitMessage(process, exit, action, own)),
      onReplicaRestarted: ({ id, process: { name, pid, address } }) => {
        terminal.note(`${label}${name} (pid ${pid}) restarted`);
        if (announced) terminal.out(label + replicaLine(id, pid, address));
      },
      onViewServiceExit: (process, exit) => terminal.note(viewServiceExitMessage(process, exit)),
    });
    return own;
  };
  const cluster = supervised(plan);
  const groups = new DevGroups(plan, furtherPlans, supervised, terminal);
  try {
    return await Promise.race([
      whenAborted(terminal.interrupted).then(() => exitCodes.done),
      startAndWait(cluster, plan, terminal, () => (announced = true), groups, groupCount),
    ]);
  } catch (error) {
    if (error instanceof StartInterrupted) return exitCodes.done;
    throw error;
  } finally {
    await Promise.all([cluster, ...groups.clusters].map((group) => group.stop()));
  }
}

/** The addresses for clients. @throws CommandFailure if the ports, with those for peers, exceed 65535 */
export function replicaAddresses({ port, replicas }: Pick<DevFlags, 'port' | 'replicas'>): string[] {
  const lastPort = port + replicas - 1 + peerPortOffset;
  if (lastPort <= 65_535) return loopbackAddresses(port, replicas);
  throw wrongUsage(
    `${replicas} replicas from port ${port} need ports up to ${lastPort}, because their peer ports are ` +
      `${peerPortOffset} higher; the highest port is 65535`,
  );
}

/** Prints the startup lines, then waits. @throws CommandFailure when all replicas have exited permanently */
async function startAndWait(
  cluster: DevCluster,
  plan: DevPlan,
  terminal: Terminal,
  announce: () => void,
  groups: DevGroups,
  groupCount: number,
): Promise<never> {
  await cluster.start();
  announce();
  if (cluster.viewService?.running) {
    terminal.out(viewServiceLine(cluster.viewService.pid, cluster.viewService.address));
  }
  for (const { id, process } of cluster.replicas) {
    if (process.running) terminal.out(replicaLine(id, process.pid, process.address));
  }
  const stopped = new AbortController();
  const allStopped = cluster.waitUntilStopped().then(() => stopped.abort());
  const pageLine = await serveDevPage(cluster, groups, plan, stopped.signal);
  if (await cluster.waitUntilReady(AbortSignal.any([stopped.signal, terminal.interrupted]))) {
    for await (const { id, process } of cluster.joinSpares()) {
      terminal.out(replicaLine(id, process.pid, process.address));
    }
    if (plan.spares.some(({ isNew }) => isNew))
      await enableReplacement(
        cluster.replicas.map(({ process }) => process.address),
        plan.credentials,
        terminal,
      );
    await groups.start(groupCount - 1);
    terminal.out(readyLine(plan.addresses));
    terminal.note(pageLine);
    terminal.note(plan.nextSteps);
  }
  await allStopped;
  throw new CommandFailure({ kind: 'internal', message: 'all replicas have exited' });
}

/** Longer than a restart, and than the faults of the page's scripted minute. */
const replaceAfterMs = 15_000;

/** Lets spares replace lost voters. @throws CommandFailure */
async function enableReplacement(
  endpoints: readonly string[],
  credentials: ClientCredentials,
  terminal: Terminal,
): Promise<void> {
  await policyCommand(
    { ...credentials.tls, endpoints, timeout: 10_000, logLevel: 'silent', replaceAfter: replaceAfterMs },
    { ...terminal, out: (text) => terminal.note(String(text).trimEnd()) },
  );
}
