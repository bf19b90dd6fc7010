import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { TestProcess } from '../../support/process.js';
import { heapBytes, mebibyte } from './draws.js';

/** Linux reports CPU time in hundredths of a second. */
const tickMs = 10;

/** Runs `synod` of a built checkout with the small heap, and appends its output to a file. */
export class SynodProcess extends TestProcess {
  isKilled = false;

  constructor(checkout: string, words: readonly string[], logPath: string, isInContainer: boolean) {
    const node = [process.execPath, '--import', import.meta.resolve('./memory-log.js')];
    if (isInContainer) node.push('--import', import.meta.resolve('./container.js'));
    super(
      [...node, join(checkout, 'build/src/cli/main.js'), ...words],
      { NODE_OPTIONS: `--max-old-space-size=${heapBytes / mebibyte}` },
      // In its own group a replica gets no Ctrl-C, which the test would report as its failure.
      { ownGroup: true, logPath, sideLogPath: logPath.replace(/log$/, 'memory') },
    );
  }

  get isRunning(): boolean {
    return !this.isKilled && this.exit === undefined;
  }

  override stop(): Promise<void> {
    this.isKilled = true;
    return super.stop();
  }

  /** Resident memory without mapped files. Only for a running process. */
  anonymousBytes(): number {
    return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(this.#procFile('status'))?.[1] ?? 0);
  }

  /** CPU time of the thread that serves. Only for a running process. */
  cpuMs(): number {
    const stat = this.#procFile('stat');
    const [user, system] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12);
    return tickMs * (Number(user) + Number(system));
  }

  /** Leaves out the native stack of an abort, which would displace its reason. */
  lastLines(): string {
    const lines = this.output.split('\n').filter((line) => line !== '' && !/^ ?\d+: 0x/.test(line));
    return lines
      .slice(-12)
      .map((line) => line.slice(0, 300))
      .join('\n');
  }

  #procFile(name: string): string {
    const pid = String(this.pid);
    return readFileSync(join('/proc', pid, 'task', pid, name), 'utf8');
  }
}
