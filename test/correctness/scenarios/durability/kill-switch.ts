import { readlinkSync, symlinkSync } from 'node:fs';
import type { Point } from './points.js';
import type { KillAt, Role } from './replica-settings.js';

const hasCode = (error: unknown, code: string): boolean => (error as NodeJS.ErrnoException).code === code;

/** Kills the process of a replica at a point. */
export class KillSwitch {
  role: Role = 'follower';
  #killAt: KillAt | undefined;
  #passes = 0;

  constructor(private readonly id: number) {}

  arm(killAt: KillAt): void {
    this.#killAt = killAt;
    this.#passes = 0;
  }

  pass(point: Point): void {
    const killAt = this.#killAt;
    if (killAt?.point !== point || (killAt.role ?? this.role) !== this.role) return;
    this.#passes += 1;
    if (this.#passes !== killAt.count) return;
    // A signal to the own process is delivered before the call returns.
    if (killAt.claimPath === undefined || this.#claim(killAt.claimPath)) process.kill(process.pid, 'SIGKILL');
  }

  /** A link is created together with its content, and only once. */
  #claim(path: string): boolean {
    try {
      symlinkSync(String(this.id), path);
      return true;
    } catch (error) {
      if (hasCode(error, 'EEXIST')) return false;
      throw error;
    }
  }
}

/** The replica that has claimed a kill; undefined if none has reached the point yet. */
export function claimantOf(claimPath: string): number | undefined {
  try {
    return Number(readlinkSync(claimPath));
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined;
    throw error;
  }
}
