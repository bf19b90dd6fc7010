import { fileURLToPath } from 'node:url';
import { TestProcess } from '../../../support/process.js';
import type { KillAt, ReplicaSettings } from './replica-settings.js';
import { isFullRun } from './rounds.js';

const mainPath = fileURLToPath(new URL('./replica-main.js', import.meta.url));

/** Most processes live for seconds, in which inlining costs more CPU time than it saves. */
const nodeFlags = isFullRun ? [] : ['--no-turbo-inlining'];

/** A replica process whose output is appended to a log file. */
export class ReplicaProcess extends TestProcess {
  constructor(
    readonly settings: ReplicaSettings,
    logPath: string,
  ) {
    super([process.execPath, ...nodeFlags, mainPath, JSON.stringify(settings)], process.env, { logPath });
  }

  /** Sets the point at which the running process kills itself. */
  arm(killAt: KillAt): void {
    this.write(`${JSON.stringify(killAt)}\n`);
  }
}
