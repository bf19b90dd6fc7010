import type { RunDiagram } from '../run.js';
import { Shape } from './marks.js';
import type { ShownStep } from './view.js';

/** Measured from the rows, whose height depends on their text. */
export interface Geometry {
  readonly width: number;
  readonly height: number;
  /** The middle of each row, by the index of its step. */
  readonly rows: ReadonlyMap<number, number>;
}

interface LanesProps {
  readonly run: RunDiagram;
  readonly shown: readonly ShownStep[];
  readonly rows: readonly ShownStep[];
  readonly current: ShownStep;
  readonly geometry: Geometry;
}

/** Messages from or to a step outside the rows end this far beyond the edge. */
const beyondPixels = 120;

/** Draws the lanes, messages and faults beside the rows. The sentences of the rows have the same content. */
export function Lanes({ run, shown, rows, current, geometry }: LanesProps) {
  const { width, height } = geometry;
  const [first, last] = [rows[0]?.index ?? 0, rows.at(-1)?.index ?? 0];
  const x = (lane = 0) => ((lane + 0.5) * width) / run.lanes.length;
  const y = (index: number) =>
    geometry.rows.get(index) ?? (index < first ? -beyondPixels : height + beyondPixels);
  const tense = (...indexes: number[]) =>
    indexes.includes(current.index) ? 'now' : Math.min(...indexes) < current.index ? 'past' : 'future';
  return (
    <svg class="lanes" aria-hidden="true">
      {run.lanes.map(({ name }, lane) => (
        <path key={name} class="lane" d={`M${x(lane)} 0V${height}`} />
      ))}
      {run.faults
        .filter((fault) => fault.kind !== 'other' && fault.first <= last && (fault.end ?? Infinity) >= first)
        .flatMap((fault) =>
          fault.lanes.map((lane) => (
            <path
              class={`span ${fault.kind}`}
              d={`M${x(lane)} ${y(fault.first)}V${y(fault.end ?? Infinity)}`}
            />
          )),
        )}
      {shown.flatMap(({ index, lane, sentIn }) =>
        sentIn !== undefined && (geometry.rows.has(index) || geometry.rows.has(sentIn))
          ? [
              <Arrow
                key={index}
                tense={tense(sentIn, index)}
                from={[x(run.steps[sentIn]?.lane), y(sentIn)]}
                to={[x(lane), y(index)]}
              />,
            ]
          : [],
      )}
      {rows.map(({ index, lane, mark, lostTo = [] }) => (
        <g key={index} class={tense(index)}>
          {lostTo.map((target) => {
            const end = x(target) - Math.sign(x(target) - x(lane)) * x() * 0.7;
            return (
              <>
                <path class="loss" d={`M${x(lane)} ${y(index)}L${end} ${y(index) + 14}`} />
                <Shape mark="lost" x={end} y={y(index) + 14} />
              </>
            );
          })}
          {lane === undefined && <path class={`across ${mark}`} d={`M8 ${y(index)}H${width}`} />}
          <Shape mark={mark} x={lane === undefined ? 12 : x(lane)} y={y(index)} />
        </g>
      ))}
    </svg>
  );
}

type Point = readonly [number, number];

function Arrow({ from: [x, y], to: [endX, endY], tense }: { from: Point; to: Point; tense: string }) {
  const length = Math.hypot(endX - x, endY - y) - 3;
  const degrees = (Math.atan2(endY - y, endX - x) * 180) / Math.PI;
  return (
    <path
      class={`arrow ${tense}`}
      transform={`translate(${x} ${y}) rotate(${degrees})`}
      d={`M0 0H${length}m0 0l-7-2.5v5Z`}
    />
  );
}
