import type { X509Certificate } from 'node:crypto';
import { formatAddress, parseAddress, type Address } from '../../rpc/address.js';
import { reachableAddress } from '../../server/addresses.js';
import type { PrimaryBackupConfig, ReplicaConfig } from '../../server/config.js';
import { CredentialsError } from '../../tls/credentials.js';
import { nameProblem } from '../../tls/verification.js';
import { openAccess } from '../../server/access.js';
import { silentLogger } from '../../runtime/logger.js';
import { listenAddresses } from '../../server/listeners.js';
import { openTls } from '../../server/tls.js';
import { givenFlags } from '../engine-flags.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { serverOf } from '../serve/command.js';
import { startFailure } from '../serve/failure.js';
import type { ServeFlags } from '../serve/flags.js';
import { printJson, type Terminal } from '../terminal.js';
import { checkBackupDirectory } from './backup-directory.js';
import { serveParser, withConfigFile } from './file.js';
import { configSchema } from './settings.js';

/**
 * Checks a configuration, and the certificates, the access file and the backup directory that it names. Uses neither ports nor the data
 * directory, so that it can run beside the replica.
 * @param serveFlags flags that `serve` gets in addition to the file
 * @throws CommandFailure
 */
export async function checkConfigCommand(
  file: string,
  serveFlags: readonly string[],
  { json }: { readonly json?: boolean },
  terminal: Terminal,
): Promise<ExitCode> {
  const command = await withConfigFile(serveParser().parse(serveFlags, { from: 'user' }), file);
  const flags = command.opts<ServeFlags>();
  const { name, config } = serverOf(flags, givenFlags(command), terminal);
  try {
    const { clients } = await openTls(config, silentLogger);
    const certificate = (await clients?.files.refresh())?.certificate;
    if (certificate !== undefined) checkAdvertisedHost(certificate, config);
    await openAccess(config);
  } catch (error) {
    throw startFailure(error);
  }
  if (flags.backupDir !== undefined) await checkBackupDirectory(flags.backupDir, file);
  const { listen, peerListen } = listenAddresses(config.listeners);
  if (json) printJson(terminal, { file, listen, peerListen });
  else terminal.out(`${file} is valid: ${name}, clients on ${listen}, peers on ${peerListen}\n`);
  return exitCodes.done;
}

function advertisedAddress(config: ReplicaConfig | PrimaryBackupConfig): Address {
  if (!('cluster' in config)) return parseAddress(config.address);
  const { advertise, listeners, peerAddress } = config;
  return advertise ?? reachableAddress(listeners.clients ?? peerAddress, peerAddress);
}

/** Clients connect to the address that a replica advertises when they follow the leader or learn the members. @throws CredentialsError */
function checkAdvertisedHost(
  certificate: X509Certificate,
  config: ReplicaConfig | PrimaryBackupConfig,
): void {
  const address = advertisedAddress(config);
  const problem = address.kind === 'tcp' && nameProblem(certificate, { kind: 'host', host: address.host });
  const flag = 'cluster' in config ? '--advertise' : '--address';
  if (problem)
    throw new CredentialsError(
      `${config.tls?.cert}: ${problem}; clients are sent to ${formatAddress(address)}, so issue the certificate for that host, or set ${flag} to one of its names`,
    );
}

export function schemaCommand(terminal: Terminal): ExitCode {
  terminal.out(`${JSON.stringify(configSchema(), undefined, 2)}\n`);
  return exitCodes.done;
}
