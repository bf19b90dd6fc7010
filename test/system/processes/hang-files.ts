import { execFileSync } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const source = fileURLToPath(new URL('../../../../test/system/processes/hang-files.c', import.meta.url));

/** `name` stands for the calls that create a directory, or rename or remove a file. */
export const callKinds = ['open', 'stat', 'list', 'read', 'write', 'sync', 'close', 'name'] as const;

/** Compiles hang-files.c into a directory, and controls the processes that have its environment. */
export class HangFiles {
  readonly environment: { LD_PRELOAD: string; HANG_FILE: string; CLOCK_FILE: string };

  constructor(directory: string) {
    const library = join(directory, 'hang.so');
    execFileSync('cc', ['-std=c23', '-shared', '-fPIC', '-o', library, source, '-ldl']);
    this.environment = {
      LD_PRELOAD: library,
      HANG_FILE: join(directory, 'hang'),
      CLOCK_FILE: join(directory, 'clock'),
    };
  }

  hang(prefix: string, kinds: readonly (typeof callKinds)[number][] = ['write', 'sync']): Promise<void> {
    return writeFile(this.environment.HANG_FILE, `${prefix}\n${kinds.join(' ')}`);
  }

  shiftClock(seconds: number): Promise<void> {
    return writeFile(this.environment.CLOCK_FILE, String(seconds));
  }

  async heal(): Promise<void> {
    await rm(this.environment.HANG_FILE, { force: true });
    await rm(this.environment.CLOCK_FILE, { force: true });
  }
}
