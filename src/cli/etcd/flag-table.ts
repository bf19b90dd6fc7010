// The flags of etcd 3.4 to 3.7, by what Synod does with them. docs/interface.md has the same lists.

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** Those of backups and of the state version are Synod's own. */
export const mappedFlags = words(`
  config-file version name data-dir initial-cluster initial-cluster-state initial-cluster-token
  listen-client-urls listen-client-http-urls advertise-client-urls listen-peer-urls
  initial-advertise-peer-urls listen-metrics-urls cert-file key-file trusted-ca-file client-cert-auth
  client-cert-allowed-hostname peer-cert-file peer-key-file peer-trusted-ca-file peer-client-cert-auth
  peer-cert-allowed-cn peer-cert-allowed-hostname tls-min-version tls-max-version cipher-suites
  election-timeout watch-progress-notify-interval experimental-watch-progress-notify-interval
  auto-compaction-mode auto-compaction-retention quota-backend-bytes max-request-bytes max-txn-ops
  auth-token auth-token-ttl bcrypt-cost log-level
  backup-dir backup-interval backup-keep hold-state-version rebuild`);

const ignoredFlags = words(`
  heartbeat-interval snapshot-count snapshot-catchup-entries max-snapshots max-wals memory-mlock
  max-concurrent-streams max-learners feature-gates pre-vote initial-election-tick-advance
  strict-reconfig-check enable-pprof enable-grpc-gateway enable-v2 v2-deprecation metrics cors debug
  logger log-outputs log-output log-format log-package-levels enable-log-rotation log-rotation-config-json
  enable-distributed-tracing corrupt-check-time compact-hash-check-time downgrade-check-time
  bootstrap-defrag-threshold-megabytes self-signed-cert-validity peer-skip-client-san-verification
  client-cert-file client-key-file`);

const ignoredGroups =
  /^(experimental|backend|grpc-keepalive|socket|raft|compaction|warning|distributed-tracing|discovery|proxy)-/;

const listMembers = 'list the members in --initial-cluster';
const issueCertificates = 'issue certificates with `synod certs`';
const noRevocation = 'there are no revocation lists; replace the CA, or restrict the allowed names';
const oneCertificate = 'use one certificate for both directions in --peer-cert-file';

/** Ignoring these would change what is safe. Each has its way forward. */
export const refusedFlags: ReadonlyMap<string, string> = new Map([
  ['force-new-cluster', 'run `synod member salvage`, and restore its snapshot'],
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
  ['proxy', 'point the clients at the replicas'],
  ['wal-dir', 'the log is part of the data directory; put --data-dir on that disk'],
  ['unsafe-no-fsync', 'every write is synced; for tests, use `synod serve --in-memory`'],
]);

/** The values with which a refused flag has no effect in etcd. */
export const isOff = (value: string): boolean => /^(|false|f|0|off|\*)$/i.test(value);

const switches = words(`
  version client-cert-auth peer-client-cert-auth hold-state-version rebuild force-new-cluster auto-tls
  peer-auto-tls unsafe-no-fsync memory-mlock pre-vote initial-election-tick-advance strict-reconfig-check debug`);

/** Whether a flag never takes the next argument as its value. */
export const isSwitch = (name: string): boolean => switches.has(name) || name.startsWith('enable-');

export const isKnown = (name: string): boolean =>
  mappedFlags.has(name) || refusedFlags.has(name) || ignoredFlags.has(name) || ignoredGroups.test(name);
