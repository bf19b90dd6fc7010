// An unfinished upgrade in words. It is no fault, but a cluster can stay in it for months without the features of its release.

import { nameReplicas } from './findings.js';
import type { ReachableStatus } from './report.js';

/** What users gain from each state version. docs/reference/versions.md has the whole list. */
const features: Readonly<Record<number, string>> = {
  2: 'the detection of reused sequence numbers',
  3: 'faster hashes of writes',
  4: 'the etcd API',
  5: 'changes of members',
  6: 'the quota and alarms',
  7: 'users, roles and imports from etcd',
  8: 'stores larger than memory',
  9: 'shards',
  10: 'several peer URLs for a member',
  11: 'faster writes of the etcd API',
  12: 'catching up from a backlog',
  13: 'faster large deletions',
  14: 'the shard map in backups',
  15: 'quotas of prefixes, and owners of sessions',
  16: 'sessions for the etcd API, and the fence of a migration',
  17: 'authors in the audit trail',
  18: 'retries by the clients for Go and Python, the protection of the whole cluster by an access file, and leases and the full history for writes of KVService',
};

/** Servers of primary-backup need no id. */
const nameAll = (reports: readonly ReachableStatus[]): string =>
  reports.some(({ view }) => view !== null)
    ? reports.map(({ address }) => address).join(' and ')
    : nameReplicas(reports.toSorted((a, b) => a.id - b.id));

function mixedReleases(reports: readonly ReachableStatus[]): string {
  // Builds between two releases differ only in their commits.
  const namesCommits = reports.every(
    ({ version, commit }) => version === reports[0]?.version && (commit ?? 'unknown') !== 'unknown',
  );
  const releases = Map.groupBy(reports, ({ version, commit }) =>
    namesCommits ? `${version} (${commit})` : version,
  );
  if (releases.size < 2) return '';
  const parts = [...releases].map(([version, running]) => `${version} on ${nameAll(running)}`);
  return `The releases differ: ${parts.join(', ')}.`;
}

function heldStateVersion(reports: readonly ReachableStatus[]): string {
  // The engine primary-backup never raises its state version.
  if (reports.some(({ view }) => view !== null)) return '';
  const active = Math.max(...reports.map(({ stateVersion }) => stateVersion));
  const latest = Math.max(...reports.map(({ maxStateVersion }) => maxStateVersion ?? 0));
  if (latest <= active) return '';
  const holders = reports.filter(({ holdsStateVersion }) => holdsStateVersion);
  const steps: string[] = [];
  if (holders.length === 0 || reports.some(({ maxStateVersion }) => maxStateVersion !== latest))
    steps.push(`all members run a release that supports ${latest}`);
  if (holders.length > 0) steps.push(`you restart ${nameAll(holders)} without \`--hold-state-version\``);
  const missing = Object.entries(features)
    .filter(([version]) => Number(version) > active && Number(version) <= latest)
    .map(([, feature]) => feature);
  // The replicas can be of a later release than this command.
  if (features[latest] === undefined) missing.push(`what state version ${latest} adds`);
  return `State version ${active} is active until ${steps.join(', and ')}. Not available yet: ${missing.join('; ')}.`;
}

/** Returns an empty text if all replicas run one release, at its latest state version. */
export const upgradeText = (reports: readonly ReachableStatus[]): string =>
  `${mixedReleases(reports)} ${heldStateVersion(reports)}`.trim();
