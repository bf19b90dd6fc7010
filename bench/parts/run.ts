import type { Results } from '../report.js';
import type { System } from '../systems/system.js';
import type { Workspace } from '../systems/workspace.js';

/** A part adds each figure to the results as soon as it has it. */
export type Subject = System & Results;

/** What a part of the benchmark gets. Its processes are stopped and its directory is removed afterwards. */
export interface Run {
  readonly workspace: Workspace;
  readonly subjects: readonly Subject[];
  readonly directory: string;
  /** The directory that `synod certs` has filled. */
  readonly certificates: string;
  readonly scale: number;
  /** The time during which further passes begin. */
  readonly seconds: number;
}

export const note = (text: string): void =>
  console.error(`${process.uptime().toFixed(0).padStart(4)} s  ${text}`);
