import { useMemo } from 'preact/hooks';
import type { RunDiagram } from '../run.js';
import { seconds } from './view.js';

const [width, lanePixels] = [1000, 13];

/** The whole run to scale, with a line for each server: its faults, and a tick for each slot that it applies. */
export function Overview({
  run,
  atMs,
  seek,
}: {
  run: RunDiagram;
  atMs: number;
  seek: (atMs: number) => void;
}) {
  const endMs = Math.max(1, run.steps.at(-1)?.atMs ?? 0);
  const lanes = run.lanes.slice(1);
  const picture = useMemo(() => {
    const x = (index = -1) => (((run.steps[index]?.atMs ?? endMs) / endMs) * width).toFixed(1);
    const y = (lane = 0) => (lane - 0.5) * lanePixels;
    const ticks = run.steps.map(({ label, lane }, index) =>
      label === 'applies' ? `M${x(index)} ${y(lane) - 3}v6` : '',
    );
    const height = lanes.length * lanePixels;
    return (
      <svg viewBox={`0 0 ${width} ${height}`} height={height} preserveAspectRatio="none" aria-hidden="true">
        {lanes.map(({ name }, index) => (
          <path key={name} class="lane" d={`M0 ${y(index + 1)}H${width}`} />
        ))}
        {run.faults
          .filter(({ kind }) => kind !== 'other')
          .map((fault) => (
            <path
              key={fault.first}
              class={`span ${fault.kind}`}
              d={fault.lanes.map((lane) => `M${x(fault.first)} ${y(lane)}H${x(fault.end)}`).join('')}
            />
          ))}
        <path class="ticks" d={ticks.join('')} />
      </svg>
    );
  }, [run]);
  return (
    <div class="overview">
      <label for="time">
        The whole run.
        <br /> Ticks are applied slots. Click to jump.
      </label>
      <div class="signs" aria-hidden="true">
        {lanes.map(({ sign }) => (
          <div key={sign}>{sign}</div>
        ))}
      </div>
      <div class="scale">
        {picture}
        <i style={{ left: `${(100 * atMs) / endMs}%` }} />
        <input
          id="time"
          type="range"
          max={endMs}
          step="any"
          value={atMs}
          aria-valuetext={seconds(atMs)}
          onInput={({ currentTarget }) => seek(currentTarget.valueAsNumber)}
        />
      </div>
    </div>
  );
}
