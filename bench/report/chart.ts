import type { Summary } from '../statistics.js';

export interface ChartBar {
  readonly label: string;
  readonly ratio: Summary;
}

export interface ChartGroup {
  readonly title: string;
  readonly bars: readonly ChartBar[];
}

export const chartTitle = 'Requests per second of Synod relative to etcd';

const width = 800;
const margin = 24;
const headHeight = 68;
const titleHeight = 34;
const rowHeight = 24;
const barHeight = 14;
const axisHeight = 48;
/** The labels are left of the plot, and the figures are right of it. */
const plot = { left: 270, right: width - margin - 60 };

/** Embedded, so that the chart follows the reader's color scheme. */
const style = `
  text { font: 13px system-ui, -apple-system, 'Segoe UI', 'DejaVu Sans', sans-serif; fill: #1f2328; }
  .title { font-weight: 600; }
  .note { fill: #59636e; }
  .page { fill: #ffffff; }
  .grid { stroke: #d1d9e0; }
  .mark { stroke: #1f2328; }
  .faster { fill: #54aeff; }
  .slower { fill: #fb8f44; }
  @media (prefers-color-scheme: dark) {
    text { fill: #e6edf3; }
    .note { fill: #9198a1; }
    .page { fill: #0d1117; }
    .grid { stroke: #3d444d; }
    .mark { stroke: #e6edf3; }
    .faster { fill: #1f6feb; }
    .slower { fill: #bd561d; }
  }`;

const escape = (content: string): string =>
  content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');

const text = (x: number, y: number, content: string, attributes = ''): string =>
  `<text x="${x.toFixed(1)}" y="${y.toFixed(1)}"${attributes}>${escape(content)}</text>`;

const rectangle = (x: number, y: number, wide: number, high: number, className: string): string =>
  `<rect class="${className}" x="${x.toFixed(1)}" y="${y.toFixed(1)}" width="${wide.toFixed(1)}" height="${high}"/>`;

const line = (x1: number, y1: number, x2: number, y2: number, className: string): string =>
  `<line class="${className}" x1="${x1.toFixed(1)}" y1="${y1}" x2="${x2.toFixed(1)}" y2="${y2}"/>`;

/** The axis is logarithmic and symmetric, so that half and twice the rate have bars of the same length. */
interface Axis {
  readonly ticks: readonly number[];
  readonly xOf: (ratio: number) => number;
}

const doublingLimit = 4;

function axisOf(groups: readonly ChartGroup[]): Axis {
  const ratios = groups.flatMap(({ bars }) => bars.flatMap(({ ratio }) => [ratio.lowest, ratio.highest]));
  const needed = Math.max(1, ...ratios.map((ratio) => Math.ceil(Math.abs(Math.log2(ratio)))));
  const doublings = Math.min(needed, doublingLimit);
  const shareOf = (ratio: number) => Math.min(1, Math.max(0, (Math.log2(ratio) / doublings + 1) / 2));
  return {
    ticks: Array.from({ length: 2 * doublings + 1 }, (_, index) => 2 ** (index - doublings)),
    xOf: (ratio) => plot.left + shareOf(ratio) * (plot.right - plot.left),
  };
}

function drawBar({ label, ratio }: ChartBar, middle: number, { xOf }: Axis): readonly string[] {
  const [base, tip] = [xOf(1), xOf(ratio.median)];
  const className = ratio.median < 1 ? 'slower' : 'faster';
  return [
    text(margin, middle + 4, label),
    rectangle(Math.min(base, tip), middle - barHeight / 2, Math.abs(tip - base), barHeight, className),
    line(xOf(ratio.lowest), middle, xOf(ratio.highest), middle, 'mark'),
    text(width - margin, middle + 4, ratio.median.toFixed(2), ' text-anchor="end"'),
  ];
}

const heightOf = (groups: readonly ChartGroup[]): number =>
  groups.reduce((sum, { bars }) => sum + titleHeight + bars.length * rowHeight, 0);

function drawGroup(group: ChartGroup, top: number, axis: Axis): readonly string[] {
  const [first, last] = [top + titleHeight, top + heightOf([group])];
  return [
    text(margin, first - 8, group.title, ' class="title"'),
    ...axis.ticks.map((tick) =>
      line(axis.xOf(tick), first, axis.xOf(tick), last, tick === 1 ? 'mark' : 'grid'),
    ),
    ...group.bars.flatMap((bar, index) => drawBar(bar, first + (index + 0.5) * rowHeight, axis)),
  ];
}

/** Draws each ratio as a bar that starts at 1, with a line from the lowest to the highest round. */
export function drawChart(groups: readonly ChartGroup[]): string {
  const axis = axisOf(groups);
  const bottom = headHeight + heightOf(groups);
  const height = bottom + axisHeight;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img">`,
    `<title>${chartTitle}</title>`,
    `<style>${style}\n</style>`,
    rectangle(0, 0, width, height, 'page'),
    text(margin, 28, chartTitle, ' class="title"'),
    text(axis.xOf(1) - 12, headHeight - 8, '← etcd is faster', ' class="note" text-anchor="end"'),
    text(axis.xOf(1) + 12, headHeight - 8, 'Synod is faster →', ' class="note"'),
    ...groups.flatMap((group, index) =>
      drawGroup(group, headHeight + heightOf(groups.slice(0, index)), axis),
    ),
    ...axis.ticks.map((tick) =>
      text(
        axis.xOf(tick),
        bottom + 20,
        tick < 1 ? `1/${1 / tick}` : String(tick),
        ' class="note" text-anchor="middle"',
      ),
    ),
    '</svg>',
    '',
  ].join('\n');
}
