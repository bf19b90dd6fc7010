import type { Mark } from '../run.js';

const circle = (radius: number): string =>
  `M${-radius} 0a${radius} ${radius} 0 1 0 ${2 * radius} 0a${radius} ${radius} 0 1 0 ${-2 * radius} 0`;

/** Marks differ in shape, so that none depends on its colour. */
const shapes: Record<Mark | 'lost', string> = {
  send: circle(2.5),
  receive: circle(1.5),
  promise: circle(5.5),
  vote: circle(5.5),
  decision: 'M0-9 9 0 0 9-9 0Z',
  local: 'M-4-4h8v8h-8Z',
  fault: 'M0-7 7 6H-7Z',
  repair: 'M0 7 7-5H-7Z',
  lost: 'M-4-4 4 4M4-4-4 4',
};

export function Shape({ mark, x, y }: { mark: Mark | 'lost'; x: number; y: number }) {
  return <path class={`mark ${mark}`} d={shapes[mark]} transform={`translate(${x} ${y})`} />;
}

const marks = [
  ['promise', 'promise'],
  ['vote', 'vote'],
  ['decision', 'decision'],
  ['local', 'state change'],
  ['lost', 'lost message'],
  ['fault', 'fault'],
  ['repair', 'start or repair'],
] as const;

export function Legend() {
  return (
    <ul class="legend" aria-label="Legend">
      {marks.map(([mark, text]) => (
        <li key={mark}>
          <svg aria-hidden="true">
            <Shape mark={mark} x={10} y={10} />
          </svg>
          {text}
        </li>
      ))}
      {['down', 'paused', 'cut'].map((kind) => (
        <li key={kind}>
          <svg aria-hidden="true">
            <path class={`span ${kind}`} d="M10 3v16" />
          </svg>
          {kind === 'cut' ? 'cut links' : kind}
        </li>
      ))}
    </ul>
  );
}
