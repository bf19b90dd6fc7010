// An unfinished upgrade in words. It is no fault, but a cluster can stay in it for months without the features of its release.

import { oldestServedVersion } from '../state/versions.js';
import { nameReplicas } from './findings.js';
import type { ReachableStatus } from './report.js';

/** What users gain from each state version that a cluster can wait for. docs/reference/versions.md has the whole list. */
const features: Readonly<Record<number, string>> = {
  19: 'discarding the oldest history before it fills the quota, and request ids that no flood displaces too early',
};

/** The first release of each state version at which a cluster can wait. The cluster may have come from an earlier one. */
const firstReleases: Readonly<Record<number, string>> = { 18: '0.8.0' };

const finishCommand = '`synod finish-upgrade`';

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

function roughly(durationMs: number): string {
  const minutes = Math.round(durationMs / 60_000);
  if (minutes < 2) return 'a moment';
  return minutes < 120 ? `about ${minutes} minutes` : `about ${Math.round(minutes / 60)} hours`;
}

/** Says what ends the active state version. */
function nextStep(reports: readonly ReachableStatus[], latest: number): string {
  const holders = reports.filter(({ holdsStateVersion }) => holdsStateVersion);
  const waitsMs = reports.flatMap(({ stateVersionRisesInMs }) => stateVersionRisesInMs ?? []);
  const isUpgraded = reports.every(({ maxStateVersion }) => maxStateVersion === latest);
  if (holders.length > 0) {
    const condition = isUpgraded ? '' : 'upgrade all members and ';
    return `\`--hold-state-version\` on ${nameAll(holders)} keeps it until you ${condition}run ${finishCommand}.`;
  }
  // A member that does not report here can be of an earlier release, or hold the version.
  if (!isUpgraded || waitsMs.length === 0)
    return `It rises a day after all members run a release that supports ${latest}, or when you then run ${finishCommand}.`;
  const delay = roughly(Math.max(...waitsMs));
  return `It rises to ${latest} in ${delay} if all members keep running. To raise it now, run ${finishCommand}.`;
}

function heldStateVersion(reports: readonly ReachableStatus[]): string {
  // The engine primary-backup never raises its state version.
  if (reports.some(({ view }) => view !== null)) return '';
  const active = Math.max(...reports.map(({ stateVersion }) => stateVersion));
  const latest = Math.max(...reports.map(({ maxStateVersion }) => maxStateVersion ?? 0));
  // A replica whose state version is too old to serve reports that as its trouble.
  if (latest <= active || active < oldestServedVersion) return '';
  const missing = Object.entries(features)
    .filter(([version]) => Number(version) > active && Number(version) <= latest)
    .map(([, feature]) => feature);
  // The replicas can be of a later release than this command.
  if (features[latest] === undefined) missing.push(`what state version ${latest} adds`);
  const release = firstReleases[active];
  const usable =
    release === undefined ? 'a release that supports it' : `release ${release}, but no earlier one`;
  const wayBack = `State version ${active} is active, so these replicas can still run ${usable}.`;
  return `${wayBack} ${nextStep(reports, latest)} Not available yet: ${missing.join('; ')}.`;
}

/** Returns an empty text if all replicas run one release, at its latest state version. */
export const upgradeText = (reports: readonly ReachableStatus[]): string =>
  `${mixedReleases(reports)} ${heldStateVersion(reports)}`.trim();
