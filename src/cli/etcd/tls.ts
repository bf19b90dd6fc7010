import tls, { type SecureVersion } from 'node:tls';
import type { EtcdTrust, PeerTls, ServerTls } from '../../server/tls.js';
import { wrongUsage } from '../errors.js';
import type { Settings } from './settings.js';

/** @throws CommandFailure */
export function clientTlsOf(settings: Settings): ServerTls {
  const [cert, key, ca] = ['cert-file', 'key-file', 'trusted-ca-file'].map((name) => settings.text(name));
  if (cert === undefined || key === undefined)
    throw wrongUsage('a URL with https requires --cert-file and --key-file');
  if (ca === undefined && (settings.isOn('client-cert-auth') || trustOf(settings).clients.hosts.length > 0))
    throw wrongUsage('checking client certificates requires --trusted-ca-file');
  return { cert, key, ...(ca !== undefined && { ca }) };
}

/** @throws CommandFailure */
export function peerTlsOf(settings: Settings): PeerTls {
  for (const name of ['peer-skip-client-san-verification', 'experimental-peer-skip-client-san-verification'])
    if (settings.text(name) !== undefined && !settings.isOn(name))
      throw wrongUsage(
        `--${name}=false is not supported: the address that a peer connects from is not checked; ` +
          'omit it, and restrict peers with --peer-cert-allowed-cn or --peer-cert-allowed-hostname',
      );
  const files = peerFilesOf(settings);
  if (files !== undefined) return files;
  throw wrongUsage(
    'a peer URL with https requires --peer-cert-file, --peer-key-file and --peer-trusted-ca-file',
  );
}

function peerFilesOf(settings: Settings): PeerTls | undefined {
  const [cert, key, ca] = ['cert-file', 'key-file', 'trusted-ca-file'].map((name) =>
    settings.text(`peer-${name}`),
  );
  return cert === undefined || key === undefined || ca === undefined ? undefined : { cert, key, ca };
}

export function trustOf(settings: Settings): EtcdTrust {
  const names = (flag: string): string[] => settings.list(flag, String) ?? [];
  return {
    clients: { commonNames: [], hosts: names('client-cert-allowed-hostname') },
    peers: { commonNames: names('peer-cert-allowed-cn'), hosts: names('peer-cert-allowed-hostname') },
    dialsWith: peerFilesOf(settings),
    namesUsers: settings.isOn('client-cert-auth'),
  };
}

function parseVersion(text: string): SecureVersion {
  if (text === 'TLS1.2') return 'TLSv1.2';
  if (text === 'TLS1.3') return 'TLSv1.3';
  throw new RangeError('Expected TLS1.2 or TLS1.3');
}

/** Translates Go's name of a cipher suite into that of OpenSSL. */
const openSslName = (text: string): string =>
  text.includes('_WITH_')
    ? text
        .replace(/^TLS_(RSA_)?|WITH_|CBC_|(?<=POLY1305)_SHA256/g, '')
        .replace('AES_', 'AES')
        .replaceAll('_', '-')
    : text;

/** Published lists name suites that OpenSSL has dropped. Leaving them out only narrows what is allowed. */
function ciphersOf(settings: Settings): string[] | undefined {
  const isAvailable = (text: string): boolean => tls.getCiphers().includes(openSslName(text).toLowerCase());
  return settings.parsed('cipher-suites', (list) => {
    const names = list.split(',').map((name) => name.trim());
    const missing = names.filter((name) => !isAvailable(name));
    const fatal = missing.find((name) => missing.length === names.length || !/_(RC4|3DES)_/.test(name));
    if (fatal !== undefined) throw new RangeError(`The cipher suite ${fatal} is not available`);
    if (missing.length > 0)
      settings.replaced.set('cipher-suites', `the list applies without ${missing.join()}`);
    return names.filter(isAvailable).map(openSslName);
  });
}

/** Applies versions and cipher suites to all connections of this process. @throws CommandFailure */
export function restrictTls(settings: Settings): void {
  tls.DEFAULT_MIN_VERSION = settings.parsed('tls-min-version', parseVersion) ?? tls.DEFAULT_MIN_VERSION;
  tls.DEFAULT_MAX_VERSION = settings.parsed('tls-max-version', parseVersion) ?? tls.DEFAULT_MAX_VERSION;
  if (tls.DEFAULT_MIN_VERSION > tls.DEFAULT_MAX_VERSION)
    throw wrongUsage('--tls-min-version is above --tls-max-version');
  const ciphers = ciphersOf(settings);
  // As in Go, the list does not restrict TLS 1.3.
  const ofLatest = tls.DEFAULT_CIPHERS.split(':').filter((name) => name.startsWith('TLS_'));
  if (ciphers !== undefined) tls.DEFAULT_CIPHERS = [...new Set([...ofLatest, ...ciphers])].join(':');
}
