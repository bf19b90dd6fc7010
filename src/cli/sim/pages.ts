import { checkLinearizable, type Violation } from '../../check/linearizable/linearizable.js';
import { explainViolation } from '../../check/report/explanation.js';
import { findingOf } from '../../check/report/finding.js';
import { intervalOf } from '../../check/report/layout.js';
import { renderPicture } from '../../check/report/picture.js';
import { runDocument, violationDocument } from '../../diagram/document.js';
import { narrate } from '../../sim/narration/narrate.js';
import type { Outcome } from '../../sim/simulate.js';

const checkLimits = { stepLimit: 2_000_000 };

function violationOf({ verdict, history }: Outcome): Violation | undefined {
  const checked = verdict.kind === 'failed' ? checkLinearizable(history, checkLimits) : undefined;
  return checked?.kind === 'violated' ? checked.violation : undefined;
}

/** Returns the page of a run, which opens at the impossible answer if there is one; undefined if the run was not recorded. */
export function drawRun(outcome: Outcome, command: string): string | undefined {
  if (outcome.recording === undefined) return undefined;
  const run = narrate(outcome, outcome.recording, command);
  const violation = violationOf(outcome);
  const answeredMs = violation && intervalOf(violation.culprit).toMs;
  const step = run.steps.findIndex(({ atMs }) => atMs === answeredMs);
  if (violation === undefined || step < 0) return runDocument(run);
  return runDocument({
    ...run,
    summary: findingOf(outcome.history, violation).sentence,
    scenes: [{ title: 'The impossible response', step, topics: ['clients', 'reads'] }, ...run.scenes],
  });
}

/** Explains and draws a violation with the faults of its run; null if the history is linearizable. */
export function drawViolation(
  outcome: Outcome,
  command: string,
): { explanation: string; picture: string } | null {
  const { history, recording } = outcome;
  const violation = violationOf(outcome);
  if (violation === undefined) return null;
  // A full recording lacks the later faults.
  const run = recording?.isFull === false ? narrate(outcome, recording, command) : undefined;
  const faults = run?.faults.map(({ text, first, end }) => ({
    text,
    fromMs: run.steps[first]?.atMs ?? 0,
    toMs: run.steps[end ?? -1]?.atMs ?? outcome.simulatedMs,
  }));
  return {
    explanation: explainViolation(violation),
    picture: violationDocument(renderPicture(history, violation, { command, faults })),
  };
}
