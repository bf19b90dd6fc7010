// The flags of etcd 3.4 to 3.7, by what Synod does with them. docs/reference/commands.md has the same lists.

import { flagNameOf, settingNames, settingOf } from '../../bootstrap/settings.js';

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** The settings of `synod serve` that `synod etcd` takes too. */
export const ownSettings = settingNames.filter((name) => settingOf(name).extendsEtcd);
const ownSwitches = ownSettings.filter((name) => settingOf(name).value === undefined);

/** Those of the last line are Synod's own. */
export const mappedFlags = words(`
  config-file version name data-dir initial-cluster initial-cluster-state initial-cluster-token
  listen-client-urls listen-client-http-urls advertise-client-urls listen-peer-urls
  initial-advertise-peer-urls listen-metrics-urls cert-file key-file trusted-ca-file client-cert-auth
  client-cert-allowed-hostname peer-cert-file peer-key-file peer-trusted-ca-file peer-client-cert-auth
  peer-cert-allowed-cn peer-cert-allowed-hostname tls-min-version tls-max-version cipher-suites
  election-timeout watch-progress-notify-interval experimental-watch-progress-notify-interval
  auto-compaction-mode auto-compaction-retention quota-backend-bytes max-request-bytes max-txn-ops
  auth-token auth-token-ttl bcrypt-cost log-level enable-grpc-gateway force-new-cluster
  grpc-keepalive-interval grpc-keepalive-timeout
  relay-listen relay-to ${ownSettings.map(flagNameOf).join(' ')}`);

/** etcd accepts these flags of its first versions as switches, and ignores them. */
const obsoleteFlags = words(`
  cluster-active-size cluster-remove-delay cluster-sync-interval force max-result-buffer max-retry-attempts
  peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv test.coverprofile test.outputdir`);

/** Flags that only tune etcd, or ask for what Synod always does. A name that ends with a dash stands for all that begin with it. */
const replacements: readonly (readonly [names: string, instead: string])[] = [
  ['wal-dir', 'the log is in the data directory; to use that disk, put --data-dir on it'],
  ['unsafe-no-fsync', 'every write is synced'],
  [
    'heartbeat-interval pre-vote initial-election-tick-advance',
    'heartbeats and elections follow from --election-timeout alone',
  ],
  [
    'snapshot-count snapshot-catchup-entries max-snapshots max-wals',
    'snapshots follow the size of the log, and old files are deleted; --backup-dir keeps backups',
  ],
  [
    'backend- compaction- memory-mlock bootstrap-defrag-threshold-megabytes txn-mode-write-with-shared-buffer stop-grpc-service-on-defrag',
    'the store has no such setting, and serves during compaction and defragmentation',
  ],
  ['grpc-keepalive-min-time', 'clients may ping as often as they like'],
  ['max-concurrent-streams grpc-', 'the calls of a client are limited by their memory'],
  ['raft-', 'connections between members adapt their timeouts to the network'],
  ['socket-', 'a restart can listen on the same port at once, but two processes cannot share one'],
  ['max-learners', 'a cluster can have 64 members, learners included'],
  ['strict-reconfig-check', 'a change of members that would cost the majority is always refused'],
  [
    'initial-corrupt-check corrupt-check-time compact-hash-check-',
    'members always verify the checksums of what they read, and compare digests of their states',
  ],
  [
    'enable-lease-checkpoint enable-lease-checkpoint-persist',
    'leases keep their age unless all members restart',
  ],
  ['feature-gates', 'there are no feature gates; checks for corruption are always on'],
  ['cors', 'the gateway rejects all web pages'],
  ['client-cert-file client-key-file', 'the gateway calls the API directly, and needs no certificate'],
  [
    'peer-skip-client-san-verification',
    'the address that a peer connects from is never compared with its certificate',
  ],
  ['enable-v2 enable-v2v3 v2-deprecation', 'only the v3 API is served'],
  [
    'debug logger log-outputs log-output log-format log-package-levels enable-log-rotation log-rotation-config-json warning-',
    'the log is JSON on standard error, filtered by --log-level',
  ],
  [
    'metrics enable-pprof enable-distributed-tracing distributed-tracing-',
    '/metrics always has all metrics, and there are no profiles or traces',
  ],
  ['self-signed-cert-validity downgrade-check-time discovery- proxy-', 'it tunes a feature that Synod lacks'],
];

/** What holds instead of a flag that has no effect; undefined for all other flags. */
export function replacementOf(flag: string): string | undefined {
  if (mappedFlags.has(flag) || refusedFlags.has(flag)) return undefined;
  const name = flag.replace(/^experimental-/, '');
  const matches = (entry: string): boolean => (entry.endsWith('-') ? name.startsWith(entry) : name === entry);
  const found = replacements.find(([names]) => names.split(' ').some(matches));
  return found?.[1] ?? (name === flag && !obsoleteFlags.has(name) ? undefined : 'it has no effect');
}

const listMembers = 'list the members in --initial-cluster';
const issueCertificates = 'issue certificates with `synod certs`';
const noRevocation = 'there are no revocation lists; replace the CA, or restrict the allowed names';
const oneCertificate = 'use one certificate for both directions in --peer-cert-file';

/** Ignoring these would change what is safe. Each has its way forward. */
export const refusedFlags: ReadonlyMap<string, string> = new Map([
  ['discovery', listMembers],
  ['discovery-srv', listMembers],
  ['discovery-token', listMembers],
  ['discovery-endpoints', listMembers],
  ['auto-tls', issueCertificates],
  ['peer-auto-tls', issueCertificates],
  ['client-crl-file', noRevocation],
  ['peer-crl-file', noRevocation],
  ['peer-client-cert-file', oneCertificate],
  ['peer-client-key-file', oneCertificate],
  ['host-whitelist', 'the gateway rejects all web pages; omit the flag'],
  // etcd ignores it, and would start an empty member with the default settings.
  ['config', 'name the file with --config-file'],
  ['proxy', 'point the clients at the replicas'],
]);

const switches = words(`
  version client-cert-auth peer-client-cert-auth force-new-cluster auto-tls
  peer-auto-tls unsafe-no-fsync memory-mlock pre-vote initial-election-tick-advance strict-reconfig-check debug
  ${ownSwitches.map(flagNameOf).join(' ')}`);

/** Whether a flag never takes the next argument as its value. */
export const isSwitch = (name: string): boolean =>
  switches.has(name) || obsoleteFlags.has(name) || name.startsWith('enable-');

/** Whether a refused flag has no effect in etcd with this value. */
export function isOff(name: string, value: string): boolean {
  if (isSwitch(name) || name === 'proxy') return /^(|false|f|0|no|n|off)$/i.test(value);
  return value === '' || (name === 'host-whitelist' && value.split(',').includes('*'));
}

/** At the top level of its file, etcd ignores these. The other settings of TLS apply there, because they can only add protection. */
const ignoredOutsideSections = words(`
  version config-file auto-tls peer-auto-tls client-crl-file peer-crl-file peer-client-cert-file peer-client-key-file`);

export const isReadOutsideSections = (name: string): boolean => !ignoredOutsideSections.has(name);

export const isKnown = (name: string): boolean =>
  mappedFlags.has(name) || refusedFlags.has(name) || replacementOf(name) !== undefined;
