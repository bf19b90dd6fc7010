import { formatDuration } from '../format.js';
import type { Terminal } from '../terminal.js';

/** Intervals of progress output: in place on a terminal, otherwise as separate lines. */
const interactiveIntervalMs = 500;
const lineIntervalMs = 10_000;
const barLength = 10;

export interface SeedProgress {
  readonly engine: string;
  readonly done: number;
  readonly total: number;
  readonly failed: number;
  readonly simulatedMs: number;
  readonly elapsedMs: number;
}

/** Prints progress until the returned function is called; with --json nothing. */
export function showSeedProgress(
  progress: () => SeedProgress,
  json: boolean,
  terminal: Pick<Terminal, 'isInteractive' | 'progress' | 'note'>,
): () => void {
  if (json) return () => undefined;
  const show = () => {
    const line = seedProgressLine(progress(), terminal.isInteractive);
    if (terminal.isInteractive) terminal.progress(line);
    else terminal.note(line);
  };
  const timer = setInterval(show, terminal.isInteractive ? interactiveIntervalMs : lineIntervalMs);
  return () => {
    clearInterval(timer);
    if (terminal.isInteractive) terminal.progress('');
  };
}

/** `paxos [#####-----] 412 of 1000 seeds, 0 failed, 5.1/s, 1m55s left`. Without a bar, also the simulated time. */
export function seedProgressLine(
  { engine, done, total, failed, simulatedMs, elapsedMs }: SeedProgress,
  hasBar: boolean,
): string {
  const filled = Math.floor((barLength * done) / total);
  const bar = hasBar ? ` [${'#'.repeat(filled)}${'-'.repeat(barLength - filled)}]` : '';
  const perSecond = elapsedMs === 0 ? 0 : (done * 1000) / elapsedMs;
  const left = perSecond === 0 ? '' : `, ${formatLongDuration(((total - done) * 1000) / perSecond)} left`;
  const unit = hasBar ? '/s' : ` seeds/s, ${formatLongDuration(simulatedMs)} simulated`;
  return `${engine}${bar} ${done} of ${total} seeds, ${failed} failed, ${perSecond.toFixed(1)}${unit}${left}`;
}

/** Like `formatDuration`, with hours: 2.3h, 1m55s. */
export function formatLongDuration(durationMs: number): string {
  if (durationMs >= 3_600_000) return `${(durationMs / 3_600_000).toFixed(1)}h`;
  if (durationMs < 60_000) return formatDuration(durationMs);
  const seconds = Math.round(durationMs / 1000);
  return `${Math.floor(seconds / 60)}m${String(seconds % 60).padStart(2, '0')}s`;
}
