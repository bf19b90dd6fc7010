import { Option } from 'commander';
import { isIP } from 'node:net';
import { jsonOption, parseWholeNumber, withUsageError } from '../flags.js';

const defaultNames = ['peer', 'server', 'client'];
const defaultDays = 365;

/** @throws RangeError */
function parseNames(text: string): string[] {
  const names = text.split(',').map((name) => name.trim());
  // Names are parts of file names.
  const invalid = names.find((name) => !/^[A-Za-z0-9][\w.@-]{0,63}$/.test(name));
  if (invalid === undefined) return [...new Set(names)];
  throw new RangeError(`"${invalid}" is no name: expected 1 to 64 letters, digits and . _ - @`);
}

/** @throws RangeError */
function parseHosts(text: string): string[] {
  const hosts = text.split(',').map((host) => host.trim().toLowerCase());
  const invalid = hosts.find(
    (host) => isIP(host) === 0 && !/^(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*$/.test(host),
  );
  if (invalid === undefined) return hosts;
  throw new RangeError(`"${invalid}" is no host name or IP address; write them without ports`);
}

export const certsOptions = (): Option[] => [
  new Option(
    '--for <names>',
    'certificates to issue or renew: peer, server, names of clients; ca renews that of the authority',
  )
    .default(defaultNames, defaultNames.join(','))
    .argParser(withUsageError(parseNames)),
  new Option(
    '--hosts <names>',
    'host names and addresses that clients use for the replicas; loopback, or those of the renewed certificate, if absent',
  ).argParser(withUsageError(parseHosts)),
  new Option('--days <count>', 'days until the certificates expire')
    .default(defaultDays)
    .argParser(withUsageError((text) => parseWholeNumber(text, 1, 3650))),
  jsonOption(),
];
