import { rulesOf } from './upgrade/thresholds.js';

export { oldestServedVersion } from './upgrade/thresholds.js';

/** The rules of one version of the replicated state (R14). Code tests these properties and never the number. */
export type StateVersion = Readonly<ReturnType<typeof rulesOf>>;

/** The range of state versions that this release can apply. */
export const stateVersions: Readonly<Record<'minimum' | 'maximum', number>> = { minimum: 1, maximum: 19 };

const all: readonly StateVersion[] = Array.from({ length: stateVersions.maximum }, (_, index) =>
  rulesOf(index + 1),
);

export const isSupportedVersion = (number: number): boolean =>
  all.some((version) => version.number === number);

/** Returns the rules of a state version, or those of the nearest one if the number is not supported. */
export const stateVersionOf = (number: number): StateVersion =>
  all.findLast((version) => version.number <= number) ?? rulesOf(stateVersions.minimum);

/** New clusters start with this version. */
export const latestVersion = stateVersionOf(stateVersions.maximum);

export const firstVersionWithRevisions = stateVersionOf(4);

/** `primary-backup` has no command that raises the version, so it keeps this one. */
export const primaryBackupVersion = stateVersionOf(5);

/** A RaiseVersion to a version that this software cannot apply (R14). */
export class UnsupportedVersion extends Error {
  constructor(version: number, maximum: number) {
    super(`the log requires state version ${version}, but this release supports only up to ${maximum}`);
    this.name = 'UnsupportedVersion';
  }
}
