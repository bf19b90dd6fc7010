import type { FaultSpan, Scene, Step } from '../../diagram/run.js';

/** Selects one scene for each title: the first moment, or the slot that is easiest to read. */
export function selectScenes(
  steps: readonly Step[],
  faults: readonly FaultSpan[],
  candidates: readonly Scene[],
): Scene[] {
  const bySlot = stepsBySlot(steps);
  const writes = [...bySlot]
    .filter(([, own]) => own[0]?.lane === 0 && own.filter(({ lane }) => lane === 0).length === 2)
    .map(([slot]) => ({ title: 'One write', slot }));
  const ofFaults = (kind: FaultSpan['kind'], title: string) =>
    faults.filter((fault) => fault.kind === kind).map(({ first }) => ({ title, step: first }));
  const cost = (scene: Scene) => ('step' in scene ? scene.step : readingCost(bySlot.get(scene.slot) ?? []));
  const best = new Map<string, Scene>();
  for (const scene of [
    ...writes,
    ...candidates,
    ...ofFaults('down', 'A crash'),
    ...ofFaults('cut', 'A partition'),
  ]) {
    const other = best.get(scene.title);
    if (other === undefined || cost(scene) < cost(other)) best.set(scene.title, scene);
  }
  return [...best.values(), { title: 'From the start', step: 0 }];
}

/** Prefers a slot that all servers apply, then one without lost messages, then a short one. */
function readingCost(steps: readonly Step[]): number {
  const servers = new Set(steps.filter(({ label }) => label === 'applies').map(({ lane }) => lane)).size;
  const detours = steps.filter(
    ({ topic, lostTo = [] }) => topic === 'recovery' || topic === 'leaders' || lostTo.length > 0,
  ).length;
  const durationMs = (steps.at(-1)?.atMs ?? 0) - (steps[0]?.atMs ?? 0);
  return steps.length + durationMs / 50 + 10 * detours - 50 * servers;
}

function stepsBySlot(steps: readonly Step[]): Map<number, Step[]> {
  const bySlot = new Map<number, Step[]>();
  for (const step of steps) {
    for (const [first, last] of step.slots ?? []) {
      for (let slot = first; slot <= last; slot += 1) {
        const own = bySlot.get(slot) ?? [];
        own.push(step);
        bySlot.set(slot, own);
      }
    }
  }
  return bySlot;
}
