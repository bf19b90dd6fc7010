import { simulate, type Outcome, type RunOptions } from './simulate.js';

export type Simulate = (options: RunOptions) => Promise<Outcome>;

const lineLimit = 200;

/**
 * Simulates one seed twice. If the traces differ, returns the first outcome with the verdict that the run is not
 * deterministic.
 */
export async function simulateTwice(
  options: RunOptions,
  simulateOnce: Simulate = simulate,
): Promise<Outcome> {
  const first = await simulateOnce(options);
  const second = await simulateOnce({ ...options, onTraceLine: undefined, recordedEvents: undefined });
  if (first.traceHash === second.traceHash) return first;
  const message = `not deterministic: ${await firstDifference(options, simulateOnce)}`;
  return { ...first, verdict: { kind: 'failed', check: 'determinism', message, atMs: first.simulatedMs } };
}

/** Runs the seed two more times to find the first line of the trace that differs. */
async function firstDifference(options: RunOptions, simulateOnce: Simulate): Promise<string> {
  const lines: string[] = [];
  await simulateOnce({ ...options, onTraceLine: (line) => lines.push(line) });
  let index = 0;
  let found: string | undefined;
  await simulateOnce({
    ...options,
    onTraceLine: (line) => {
      if (line !== lines[index]) found ??= describeDifference(index, lines[index], line);
      index += 1;
    },
  });
  if (index < lines.length) found ??= describeDifference(index, lines[index], undefined);
  return (
    found ??
    'two runs had different traces, but two more had identical traces; run the seed again to find the difference'
  );
}

const describeDifference = (index: number, first: string | undefined, second: string | undefined): string =>
  `line ${index + 1} of the trace is ${quoted(first)} in one run and ${quoted(second)} in the other`;

const quoted = (line: string | undefined): string =>
  line === undefined ? 'none' : JSON.stringify(line.slice(0, lineLimit));
