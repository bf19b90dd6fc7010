import { Argument, Option } from 'commander';
import { isIP } from 'node:net';
import { withoutFinalDot } from '../../tls/host-name.js';
import { integer, jsonOption, valueOption, parseDirectory, withUsageError } from '../flags.js';
import type { CommandDefinition } from '../parser.js';
import { settingOption } from '../serve/flags.js';

const defaultNames = ['peer', 'server', 'client'];
const defaultDays = 365;

/** @throws RangeError */
function parseNames(text: string): string[] {
  const names = text.split(',').map((name) => name.trim());
  // Names are parts of file names.
  const invalid = names.find((name) => !/^[A-Za-z0-9][\w.@-]{0,63}$/.test(name));
  if (invalid === undefined) return [...new Set(names)];
  throw new RangeError(`"${invalid}" is not a valid name: expected 1 to 64 letters, digits and . _ - @`);
}

/** @throws RangeError */
function parseHosts(text: string): string[] {
  const hosts = text.split(',').map((host) => withoutFinalDot(host.trim().toLowerCase()));
  const invalid = hosts.find(
    (host) => isIP(host) === 0 && !/^(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*$/.test(host),
  );
  if (invalid === undefined) return hosts;
  throw new RangeError(`"${invalid}" is not a host name or IP address; omit any port`);
}

export const certsDefinition = (): CommandDefinition => ({
  name: 'certs',
  description: "issue or renew a cluster's TLS certificates with a private CA",
  arguments: [new Argument('<directory>').argParser(withUsageError(parseDirectory))],
  options: [
    valueOption(
      '--for <names>',
      'certificates to issue or renew: peer, server, client names, or ca for the CA certificate',
      parseNames,
    ).default(defaultNames, defaultNames.join(',')),
    valueOption(
      '--hosts <names>',
      'host names and IP addresses that clients and peers connect to; defaults to those of the existing certificates, or loopback',
      parseHosts,
    ),
    valueOption('--days <count>', 'days until the certificates expire', integer(1, 3650)).default(
      defaultDays,
    ),
    new Option(
      '--secrets <prefix>',
      'Kubernetes: create the Secrets PREFIX-ca and PREFIX-NAME that are missing, by way of the empty directory',
    ),
    settingOption('serviceAccountDir'),
    jsonOption(),
  ],
  notes: `
Files:
  ca.crt      CA certificate that replicas and clients trust; do not copy ca.key to other machines
  peer.crt    certificate for connections between replicas, shared by all of them
  server.crt  certificate that replicas present to clients
  NAME.crt    client certificate for the user NAME
  Each has a private key with mode 0600. Replicas load renewed files within seconds, without a restart.
  With synod etcd, add --peer-cert-allowed-cn peer, or the client certificates are accepted as members too.`,
  example: 'synod certs tls --hosts db1.example.com,db2.example.com,db3.example.com',
  load: async () => (await import('./command.js')).certsCommand,
});
