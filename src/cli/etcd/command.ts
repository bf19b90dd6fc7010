import { apiVersion } from '../../api/etcd/maintenance.js';
import { formatAddress, isLoopback } from '../../rpc/address.js';
import type { Logger } from '../../runtime/logger.js';
import type { ReplicaConfig } from '../../server/config.js';
import { version } from '../../bootstrap/defaults.js';
import { processSleep } from '../../nodejs/process-sleep.js';
import { runReplica } from '../../server/start-replica.js';
import { exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { logLevels } from '../flags.js';
import { pinoLogger } from '../logger.js';
import { startFailure } from '../serve/failure.js';
import { runServer, type ServerDefinition } from '../serve/run-server.js';
import { replicaLine } from '../serve/startup-lines.js';
import { replicaReadiness } from '../serve/systemd.js';
import type { Terminal } from '../terminal.js';
import { configOf, oneOf } from './config.js';
import { dataDirectoryOf, nameOf } from './members.js';
import { readSettings, type Settings } from './settings.js';
import { restrictTls, trustOf } from './tls.js';
import { waitForCertificates } from '../../server/tls.js';

function logDifferences(settings: Settings, config: ReplicaConfig, logger: Logger): void {
  const { replaced, unknown } = settings;
  if (replaced.size > 0)
    logger.warn(
      'etcd-flags-ignored',
      'some settings do not apply as given; each is listed with what holds instead',
      {
        flags: [...replaced.keys()].join(),
        ...Object.fromEntries(replaced),
      },
    );
  if (unknown.length > 0)
    logger.warn('etcd-settings-unknown', 'ignoring unknown settings', { names: unknown.join() });
  if (settings.isOn('enable-v2'))
    logger.warn('etcd-v2-unavailable', 'the v2 API is not served; clients must use v3');
  const { commonNames, hosts } = trustOf(settings).peers;
  if (config.peerTls !== undefined && commonNames.length + hosts.length === 0)
    logger.warn(
      'peer-trust-wide',
      'every certificate of the peer CA is accepted as a member; restrict this with --peer-cert-allowed-cn',
    );
  const { listeners, furtherListeners = [], relay } = config;
  const all = [
    { address: listeners.clients, hasTls: config.isFirstListenerPlain !== true },
    { address: listeners.peers, hasTls: config.peerTls !== undefined },
    ...furtherListeners.filter(({ use }) => use !== 'metrics'),
    { address: relay?.listen, hasTls: relay?.hasTls },
  ];
  for (const { address, hasTls } of all)
    if (address !== undefined && !hasTls && !isLoopback(address))
      logger.warn('listener-insecure', 'other machines can connect without TLS', {
        address: formatAddress(address),
      });
}

/** Applies --force-new-cluster, if it is set, and returns the configuration for the directory as it is then. @throws CommandFailure */
async function afterForce(settings: Settings, config: ReplicaConfig, logger: Logger): Promise<ReplicaConfig> {
  if (config.isForced !== true) return config;
  // Imported on demand: a usual start needs neither salvage nor restore.
  const [{ forceNewCluster }, { fileFailure }] = await Promise.all([
    import('../../server/force-new-cluster.js'),
    import('../snapshot/commands.js'),
  ]);
  const dataDirectory = dataDirectoryOf(settings);
  await forceNewCluster({ dataDirectory, peerAddress: formatAddress(config.peerAddress), logger }).catch(
    (error: unknown) => {
      throw fileFailure(error, dataDirectory);
    },
  );
  return configOf(settings);
}

/** Runs one replica from the flags, variables or configuration file of etcd. @throws CommandFailure */
export async function etcdCommand(
  commandLine: readonly string[],
  _flags: object,
  terminal: Terminal,
): Promise<ExitCode> {
  const settings = await readSettings(commandLine, process.env);
  if (settings.isOn('version')) {
    terminal.out(`etcd Version: ${apiVersion}\nSynod Version: ${version}\n`);
    return exitCodes.done;
  }
  const level =
    settings.parsed('log-level', (text) =>
      oneOf(
        'debug',
        'info',
        'warn',
        'error',
        'dpanic',
        'panic',
        'fatal',
      )(text.toLowerCase().replace('warning', 'warn')),
    ) ?? 'info';
  restrictTls(settings);
  const config = await configOf(settings).catch((error: unknown) => {
    throw error instanceof RangeError ? wrongUsage(error.message) : startFailure(error);
  });
  const name = nameOf(settings);
  const logger = pinoLogger(logLevels.find((known) => known === level) ?? 'error', { replica: name });
  const start: ServerDefinition['start'] = async (onFailure) => {
    logDifferences(settings, config, logger);
    await waitForCertificates(config, logger);
    const forced = await afterForce(settings, config, logger);
    const server = await runReplica({ ...forced, logger, onFailure, sleep: processSleep });
    const notice = `member ${name} is replica ${server.id}, and stores its state in ${config.dataDirectory}`;
    const line = replicaLine(server.id, process.pid, server.address);
    return { server, notice, line, readiness: replicaReadiness(server) };
  };
  return runServer({ name: `member ${name}`, logger, start }, terminal);
}
