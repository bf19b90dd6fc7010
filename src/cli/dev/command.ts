import { randomBytes } from 'node:crypto';
import type { AnyEngineName, EngineName } from '../../replica/engine.js';
import { peerPortOffset } from '../../server/addresses.js';
import { defaultEngine } from '../../server/defaults.js';
import { checkEngineFlags, type GivenFlags } from '../engine-flags.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { loopbackAddresses } from '../flags.js';
import type { LogLevel } from '../logger.js';
import { readyLine, replicaLine, viewServiceLine } from '../serve/startup-lines.js';
import { whenAborted, type Terminal } from '../terminal.js';
import { DevCluster } from './cluster.js';
import { certificateDirectory, openDevDirectory, type DevDirectory } from './directory.js';
import { replicaLogLevel } from './log-level.js';
import { replicaExitMessage, viewServiceExitMessage } from './messages.js';
import { serveDevPage } from './page/serve.js';
import { primaryBackupPlan, votingPlan, type DevPlan } from './plan.js';
import { enableReplacement, existingSpares } from './spares.js';
import { issueDevCertificates, type DevTls } from './tls.js';

export interface DevFlags {
  readonly replicas: number;
  readonly spares: number;
  /** Default: that of the data directory. */
  readonly engine?: AnyEngineName;
  readonly electionTimeout: number;
  readonly pingInterval: number;
  readonly deadPings: number;
  readonly port: number;
  readonly dataDir: string;
  readonly inMemory?: boolean;
  readonly rebuild?: number;
  readonly tls?: boolean;
  readonly logLevel: LogLevel;
}

/**
 * Runs a local cluster until Ctrl-C, or until all replicas have exited permanently.
 * @param given the explicit flags, which must apply to the engine
 * @throws CommandFailure
 */
export async function devCommand(parsed: DevFlags, given: GivenFlags, terminal: Terminal): Promise<ExitCode> {
  const flags = { ...parsed, logLevel: replicaLogLevel(parsed.logLevel, given, terminal) };
  const { engine } = flags;
  checkEngineFlags(engine ?? defaultEngine, given);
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
    throw new CommandFailure({
      kind: 'usage',
      message: `there is no replica ${rebuild} to rebuild; the replicas are 1 to ${replicas}`,
    });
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
    const plan = votingPlan({ ...flags, addresses, spares, clusterId, engine, dataDirectory, rebuild, tls });
    return await runCluster(plan, terminal);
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
async function runCluster(plan: DevPlan, terminal: Terminal): Promise<ExitCode> {
  terminal.note(plan.startupNotice);
  let announced = false;
  const cluster: DevCluster = new DevCluster({
    plan,
    onReplicaExit: ({ process }, exit, action) =>
      terminal.note(replicaExitMessage(process, exit, action, cluster)),
    onReplicaRestarted: ({ id, process: { name, pid, address } }) => {
      terminal.note(`${name} (pid ${pid}) restarted`);
      if (announced) terminal.out(replicaLine(id, pid, address));
    },
    onViewServiceExit: (process, exit) => terminal.note(viewServiceExitMessage(process, exit)),
  });
  try {
    return await Promise.race([
      whenAborted(terminal.interrupted).then(() => exitCodes.done),
      startAndWait(cluster, plan, terminal, () => (announced = true)),
    ]);
  } finally {
    await cluster.stop();
  }
}

/** The addresses for clients. @throws CommandFailure if the ports, with those for peers, exceed 65535 */
export function replicaAddresses({ port, replicas }: Pick<DevFlags, 'port' | 'replicas'>): string[] {
  const lastPort = port + replicas - 1 + peerPortOffset;
  if (lastPort <= 65_535) return loopbackAddresses(port, replicas);
  throw new CommandFailure({
    kind: 'usage',
    message:
      `${replicas} replicas from port ${port} need ports up to ${lastPort}, because their ports for peers are ` +
      `${peerPortOffset} higher; the highest port is 65535`,
  });
}

/** Prints the startup lines, then waits. @throws CommandFailure when all replicas have exited permanently */
async function startAndWait(
  cluster: DevCluster,
  plan: DevPlan,
  terminal: Terminal,
  announce: () => void,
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
  const pageLine = await serveDevPage(cluster, plan, stopped.signal);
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
    terminal.out(readyLine(plan.addresses));
    terminal.note(pageLine);
    terminal.note(plan.nextSteps);
  }
  await allStopped;
  throw new CommandFailure({ kind: 'internal', message: 'all replicas have exited' });
}
