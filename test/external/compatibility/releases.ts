import { oldestServedVersion, stateVersions } from '../../../src/state/versions.js';

/** A release, which reports the version 0.1.0 if its name is a commit. */
export interface Release {
  readonly name: string;
  readonly commit: string;
  /** The state version with which it founds a cluster. */
  readonly stateVersion: number;
}

/** The oldest release whose programs still work. */
export const lastRelease: Release = { name: '0.8.0', commit: '5e7e1b5a', stateVersion: 18 };

/** All releases, oldest first. */
export const releases: readonly Release[] = [
  { name: '489e8bd', commit: '489e8bd', stateVersion: 1 },
  { name: '6a70997', commit: '6a70997', stateVersion: 5 },
  { name: '2d765efa', commit: '2d765efa', stateVersion: 9 },
  { name: '960a6d5d', commit: '960a6d5d', stateVersion: 14 },
  { name: '0.5.0', commit: 'ff29dc0f', stateVersion: 15 },
  { name: '0.6.0', commit: '20e85f71', stateVersion: 16 },
  { name: '0.7.0', commit: '2705bfdf', stateVersion: 17 },
  lastRelease,
];

/** Whether the members can be upgraded one at a time. */
export const canRollFrom = ({ stateVersion }: Release): boolean => stateVersion >= oldestServedVersion;

/** The folder of test/fixtures that has the files which a release wrote. */
export const folderOf = ({ name }: Release): string => `release-${name}`;

/** The folders of all releases, and that of the current formats, each with the state version of its files. */
export const generations: readonly { readonly folder: string; readonly stateVersion: number }[] = [
  ...releases.map((release) => ({ folder: folderOf(release), stateVersion: release.stateVersion })),
  { folder: `format-${stateVersions.maximum}`, stateVersion: stateVersions.maximum },
];
