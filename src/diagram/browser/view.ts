import type { RunDiagram, Scene, Step, Topic } from '../run.js';

/** What the reader has selected. The address of the page contains it. */
export interface View {
  /** Index in the run. If that step is hidden, the next shown one is current. */
  readonly step: number;
  readonly slot: number | undefined;
  readonly topics: readonly Topic[];
}

export interface ShownStep extends Step {
  readonly index: number;
}

export const optionalTopics: readonly Topic[] = [
  'agreement',
  'leaders',
  'clients',
  'reads',
  'recovery',
  'heartbeats',
];
const defaultTopics: readonly Topic[] = ['agreement', 'leaders'];

export const viewOfScene = (scene: Scene | undefined): View => ({
  step: scene !== undefined && 'step' in scene ? scene.step : 0,
  slot: scene !== undefined && 'slot' in scene ? scene.slot : undefined,
  topics: [...defaultTopics, ...(scene?.topics ?? [])],
});

export const wholeNumber = (text: string | null): number | undefined =>
  /^\d+$/.test(text ?? '') ? Number(text) : undefined;

export function viewOfHash(hash: string, run: RunDiagram): View {
  if (hash === '') return viewOfScene(run.scenes[0]);
  const fields = new URLSearchParams(hash.slice(1));
  const topics = fields.get('show')?.split(',') ?? defaultTopics;
  return {
    step: wholeNumber(fields.get('step')) ?? 0,
    slot: wholeNumber(fields.get('slot')),
    topics: optionalTopics.filter((topic) => topics.includes(topic)),
  };
}

export const hashOf = ({ step, slot, topics }: View): string =>
  `#step=${step}&${slot === undefined ? `show=${topics.join()}` : `slot=${slot}`}`;

/** Selects the steps of the topics, or those of the slot with the faults and changes of leader between them. */
export function shownSteps(steps: readonly ShownStep[], { slot, topics }: View): ShownStep[] {
  if (slot === undefined) return steps.filter(({ topic }) => topic === 'faults' || topics.includes(topic));
  const isOwn = ({ slots = [] }: Step) => slots.some(([first, last]) => first <= slot && slot <= last);
  const isContext = ({ topic, mark }: Step) =>
    topic === 'faults' || (topic === 'leaders' && mark !== 'send' && mark !== 'receive');
  return steps
    .slice(steps.findIndex(isOwn), steps.findLastIndex(isOwn) + 1)
    .filter((step) => isOwn(step) || isContext(step));
}

export const slotOf = ({ slots = [] }: Step): number | undefined =>
  slots.find(([first, last]) => first <= last)?.[0];

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(3)} s`;

/** Keeps a line from breaking between a number and its noun or unit, and after an opening quote. */
export const unbroken = (text: string): string =>
  text.replace(/ (?=\d|%|ms\b)/g, '\u00a0').replaceAll('"(', '"\u2060(');
