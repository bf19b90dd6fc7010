import { useLayoutEffect } from 'preact/hooks';
import type { Cell, RunDiagram } from '../run.js';
import type { StepsProps } from './steps.js';
import { seconds, slotOf, unbroken } from './view.js';

interface ExplanationProps extends StepsProps {
  readonly followed: number | undefined;
  readonly follow: (slot: number | undefined) => void;
}

const moves: Readonly<Record<string, number>> = { ArrowLeft: -1, ArrowRight: 1 };

/** The buttons that step, the rule behind the current step, and the state after it. */
export function Explanation({ run, shown, current, position, moveTo, followed, follow }: ExplanationProps) {
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const { key, target, altKey, ctrlKey, metaKey, shiftKey } = event;
      const move = moves[key];
      const usesArrows = target instanceof HTMLInputElement && target.type !== 'checkbox';
      if (move === undefined || usesArrows || altKey || ctrlKey || metaKey || shiftKey) return;
      event.preventDefault();
      moveTo(position + move);
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  });
  const slot = followed ?? slotOf(current);
  const faults = run.faults.filter(
    ({ first, end = Infinity }) => first <= current.index && current.index < end,
  );
  return (
    <div class="explanation">
      <div class="stepper">
        <button
          aria-disabled={position === 0}
          aria-keyshortcuts="ArrowLeft"
          onClick={() => moveTo(position - 1)}
        >
          Back
        </button>
        <button
          class="main"
          aria-disabled={position === shown.length - 1}
          aria-keyshortcuts="ArrowRight"
          onClick={() => moveTo(position + 1)}
        >
          Next
        </button>
        <small>
          Step {position + 1} of {shown.length}
          <span class="keys"> · keys ← →</span>
        </small>
      </div>
      <div role="status">
        <p class="sentence">{unbroken(current.text)}</p>
        <p class="why">{current.why}</p>
      </div>
      <States run={run} index={current.index} slot={slot} />
      {faults.length > 0 && (
        <ul class="active" aria-label="Active faults">
          {faults.map(({ text, first }) => (
            <li key={first}>{unbroken(text)}</li>
          ))}
        </ul>
      )}
      {slot !== undefined && (
        <button onClick={() => follow(followed === undefined ? slot : undefined)}>
          {followed === undefined ? `Follow slot ${slot}` : 'Show all slots'}
        </button>
      )}
    </div>
  );
}

function States({ run, index, slot }: { run: RunDiagram; index: number; slot: number | undefined }) {
  const isBySlot = run.steps.some(({ cells = [] }) => cells.some((cell) => cell.slot !== undefined));
  if (isBySlot && slot === undefined) return null;
  const past = run.steps.slice(0, index + 1);
  const cell = (lane: number, column: string) => {
    const matches = (other: Cell) => other.column === column && (other.slot ?? slot) === slot;
    const step = past.findLast((each) => (each.lane ?? lane) === lane && each.cells?.some(matches));
    const text = step?.cells?.find(matches)?.text ?? '';
    return (
      <td key={column} class={step === past.at(-1) ? 'changed' : ''}>
        {text === '' ? '–' : text}
      </td>
    );
  };
  return (
    <table>
      <caption>
        {isBySlot ? `Slot ${String(slot)}` : 'Last reported state'} at {seconds(past.at(-1)?.atMs ?? 0)}
      </caption>
      <thead>
        <tr>
          <td />
          {run.columns.map((column) => (
            <th key={column} scope="col">
              {column}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {run.lanes.map(
          ({ name, isServer }, lane) =>
            isServer && (
              <tr key={name}>
                <th scope="row">{name}</th>
                {run.columns.map((column) => cell(lane, column))}
              </tr>
            ),
        )}
      </tbody>
    </table>
  );
}
