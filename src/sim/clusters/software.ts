import type { LimitsProposal } from '../../replica/membership/handshake.js';
import { stateVersions } from '../../state/versions.js';
import type { Machine } from '../core/machine.js';

/** The release on a machine, and whether it is started with `--hold-state-version`. */
export interface Installation {
  /** The latest state version that the release applies. */
  readonly maximumStateVersion: number;
  readonly holdStateVersion: boolean;
  /** Default: those of the cluster's options. */
  readonly proposedLimits?: LimitsProposal;
}

export const latestRelease: Installation = {
  maximumStateVersion: stateVersions.maximum,
  holdStateVersion: false,
};

/** Simulated states are small. With this limit, the keys that an upgrade converts still lie on both sides of chunk boundaries. */
const upgradeChunkLimitFragments = 3;

/** What the machines of a cluster run at their next start. */
export class InstalledSoftware {
  /** For the snapshots of all machines; undefined for the default. */
  readonly chunkLimitFragments: number | undefined;
  readonly #installed = new Map<Machine, Installation>();
  readonly #first: Installation;

  /** @param earlierStateVersion of the release that all machines begin with; default: the latest release */
  constructor(earlierStateVersion: number | undefined) {
    this.#first = { ...latestRelease, maximumStateVersion: earlierStateVersion ?? stateVersions.maximum };
    this.chunkLimitFragments = earlierStateVersion === undefined ? undefined : upgradeChunkLimitFragments;
  }

  on(machine: Machine): Installation {
    return this.#installed.get(machine) ?? this.#first;
  }

  install(machine: Machine, installation: Installation = latestRelease): void {
    this.#installed.set(machine, installation);
  }
}
