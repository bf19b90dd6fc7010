import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { RunDiagram, Step } from '../run.js';
import { Lanes, type Geometry } from './lanes.js';
import { seconds, unbroken, type ShownStep } from './view.js';

export interface StepsProps {
  readonly run: RunDiagram;
  readonly shown: readonly ShownStep[];
  readonly current: ShownStep;
  /** Of `current` in `shown`. */
  readonly position: number;
  readonly moveTo: (position: number) => void;
}

/** A run has tens of thousands of steps. The document has one part of them, and some rows of the adjacent parts. */
const [partRows, overlapRows] = [100, 20];

/** The space-time diagram: a row for each step, with time running down. */
export function Steps({ run, shown, current, position, moveTo }: StepsProps) {
  const part = position - (position % partRows);
  const [start, end] = [Math.max(0, part - overlapRows), part + partRows + overlapRows];
  const rows = useMemo(() => shown.slice(start, end), [shown, start, end]);
  const list = useRef<HTMLOListElement>(null);
  const [geometry, setGeometry] = useState<Geometry>();
  useLayoutEffect(() => {
    const element = list.current;
    if (element === null) return undefined;
    const observer = new ResizeObserver(() => setGeometry(measure(element, rows)));
    observer.observe(element);
    return () => observer.disconnect();
  }, [rows]);
  useLayoutEffect(() => {
    if (list.current !== null) reveal(list.current);
  }, [rows, current, geometry]);
  return (
    <div class="diagram" style={{ '--lanes': run.lanes.length }}>
      <div class="heads" aria-hidden="true">
        <div>
          {run.lanes.map(({ name, sign }) => (
            <span key={name}>
              <b>{sign}</b>
              <small>{name.replace(/ \d+/, '')}</small>
            </span>
          ))}
        </div>
        <small>
          Time runs down. Arrows are messages.{' '}
          {run.lanes.flatMap(({ name, sign, isServer }) =>
            isServer ? [] : `${sign}: ${name.toLowerCase()}. `,
          )}
        </small>
      </div>
      <div class="scroller" tabIndex={0} role="group" aria-label="Steps">
        {start > 0 && <button onClick={() => moveTo(start - 1)}>Earlier steps</button>}
        <div class="sheet">
          <ol ref={list} start={start + 1}>
            {rows.map((step, row) => (
              <li
                key={step.index}
                class={step.mark}
                aria-current={step === current ? 'step' : undefined}
                onClick={() => moveTo(start + row)}
              >
                <Sentence step={step} />
                <small>{seconds(step.atMs)}</small>
              </li>
            ))}
          </ol>
          {geometry && <Lanes {...{ run, shown, rows, current, geometry }} />}
        </div>
        {end < shown.length && <button onClick={() => moveTo(end)}>Later steps</button>}
      </div>
    </div>
  );
}

function Sentence({ step }: { step: Step }) {
  const [text, label] = [unbroken(step.text), unbroken(step.label ?? '')];
  const start = text.indexOf(label);
  if (step.mark === 'receive' || start < 0) return <p>{text}</p>;
  return (
    <p>
      {text.slice(0, start)}
      <b>{label}</b>
      {text.slice(start + label.length)}
    </p>
  );
}

function measure(list: HTMLElement, rows: readonly ShownStep[]): Geometry {
  const middles = [...list.querySelectorAll('li')].map((row) => row.offsetTop + row.offsetHeight / 2);
  return {
    width: list.querySelector('p')?.offsetLeft ?? 0,
    height: list.offsetHeight,
    rows: new Map(rows.map(({ index }, row) => [index, middles[row] ?? 0])),
  };
}

/** Scrolls the current row to the middle if it is near an edge. `scrollIntoView` would also move the page, and its controls. */
function reveal(list: HTMLElement): void {
  const scroller = list.closest('.scroller');
  const row = list.querySelector('[aria-current]')?.getBoundingClientRect();
  if (scroller === null || row === undefined) return;
  const { top, height } = scroller.getBoundingClientRect();
  const offset = row.top + row.height / 2 - (top + height / 2);
  if (Math.abs(offset) + row.height / 2 > 0.4 * height) scroller.scrollTop += offset;
}
