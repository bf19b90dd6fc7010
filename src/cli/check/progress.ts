import type { CallStats } from '../../check/load/call-stats.js';
import { formatDuration } from '../format.js';
import type { Terminal } from '../terminal.js';

/** Intervals of progress output: in place on a terminal, otherwise as separate lines. */
const interactiveIntervalMs = 500;
const lineIntervalMs = 5000;

export interface CheckProgress {
  /** Starts to print the progress of the load. */
  start(): void;
  /** Stops the progress of the load, and prints the phase that follows. */
  showPhase(text: string): void;
  end(): void;
}

/** Prints the progress of a check; with --json nothing. */
export function showCheckProgress(
  stats: CallStats,
  durationMs: number,
  json: boolean,
  terminal: Pick<Terminal, 'isInteractive' | 'progress' | 'note'>,
): CheckProgress {
  const nothing = () => undefined;
  if (json) return { start: nothing, showPhase: nothing, end: nothing };
  const show = (text: string) => (terminal.isInteractive ? terminal.progress(text) : terminal.note(text));
  let timer: NodeJS.Timeout | undefined;
  let [lastMs, lastAnswered] = [0, 0];
  const showCalls = () => {
    const nowMs = stats.durationMs;
    const perSecond = ((stats.answered - lastAnswered) * 1000) / (nowMs - lastMs);
    [lastMs, lastAnswered] = [nowMs, stats.answered];
    show(progressLine(stats, { durationMs, perSecond }));
  };
  return {
    start: () => {
      timer = setInterval(showCalls, terminal.isInteractive ? interactiveIntervalMs : lineIntervalMs);
    },
    showPhase: (text) => {
      clearInterval(timer);
      show(text);
    },
    end: () => {
      clearInterval(timer);
      if (terminal.isInteractive) terminal.progress('');
    },
  };
}

/** `12s of 30s: 5812 answered (484/s), 3 unknown, longest pause 312ms`. Omits counts of 0, to fit 80 columns. */
function progressLine(
  stats: Pick<CallStats, 'durationMs' | 'answered' | 'unknown' | 'notExecuted' | 'longestPauseMs'>,
  { durationMs, perSecond }: { readonly durationMs: number; readonly perSecond: number },
): string {
  const { answered, unknown, notExecuted, longestPauseMs } = stats;
  const elapsed = `${Math.floor(stats.durationMs / 1000)}s of ${formatDuration(durationMs)}`;
  return (
    `${elapsed}: ${answered} answered (${Math.round(perSecond)}/s), ` +
    (unknown === 0 ? '' : `${unknown} unknown, `) +
    (notExecuted === 0 ? '' : `${notExecuted} not executed, `) +
    `longest pause ${formatDuration(longestPauseMs)}`
  );
}
