import { expect } from 'chai';
import { drawChart } from '../../bench/report/chart.js';
import { chartGroupsOf } from '../../bench/report/page.js';
import { results } from './support.js';

interface Box {
  readonly content: string;
  readonly left: number;
  readonly right: number;
  readonly top: number;
  readonly bottom: number;
}

/** Wider than the average character of any common sans-serif font. */
const characterWidth = 0.6;

function textBoxes(svg: string): readonly Box[] {
  return [...svg.matchAll(/<text x="([\d.]+)" y="([\d.]+)"([^>]*)>([^<]*)</g)].map(
    ([, x, y, rest, content]) => {
      const size = 13;
      const width = content!.length * size * characterWidth;
      const left = Number(x) - width * (rest!.includes('"end"') ? 1 : rest!.includes('"middle"') ? 0.5 : 0);
      return {
        content: content!,
        left,
        right: left + width,
        top: Number(y) - size * 0.8,
        bottom: Number(y) + 3,
      };
    },
  );
}

const overlap = (one: Box, other: Box) =>
  one.left < other.right && other.left < one.right && one.top < other.bottom && other.top < one.bottom;

/** Throws unless every element is closed, and every special character is escaped. */
function checkXml(text: string): void {
  const open: string[] = [];
  const rest = text.replaceAll(
    /<(\/?)([a-z]+)((?: [\w:-]+="[^"<&]*")*)(\/?)>/gi,
    (_, slash, name: string, __, empty) => {
      if (slash === '/') expect(open.pop()).to.equal(name);
      else if (empty === '') open.push(name);
      return '';
    },
  );
  expect(open).to.deep.equal([]);
  expect(rest).not.to.match(/<|&(?!(amp|lt|gt|quot);)/);
}

describe('chart', () => {
  const svg = drawChart(chartGroupsOf(results));
  const chartOf = (title: string, ...ratios: number[]) =>
    drawChart([
      {
        title,
        bars: ratios.map((median) => ({ label: 'put', ratio: { median, lowest: median, highest: median } })),
      },
    ]);
  const barsIn = (chart: string) =>
    [...chart.matchAll(/<rect class="(slower|faster)" x="([\d.]+)" y="[\d.]+" width="([\d.]+)"/g)].map(
      ([, className, x, width]) => ({ className, left: Number(x), width: Number(width) }),
    );

  it('is well-formed, also with special characters in a title', () => {
    checkXml(svg);
    checkXml(chartOf('a<b & "c"', 1));
  });

  it('has a bar for each rate of the page, with its ratio', () => {
    const figures = textBoxes(svg).map(({ content }) => content);
    expect(barsIn(svg)).to.have.length(21);
    expect(figures.filter((content) => content === '0.50')).to.have.length(15);
    expect(figures.filter((content) => content === '1.50')).to.have.length(6);
  });

  it('draws a loss as long as the same gain, in the opposite direction', () => {
    const [loss, gain] = barsIn(chartOf('', 0.25, 4));
    expect(loss).to.deep.equal({ className: 'slower', left: gain!.left - gain!.width, width: gain!.width });
    expect(gain!.className).to.equal('faster');
  });

  it('draws a system that completed no request', () => {
    expect(barsIn(chartOf('', 0))).to.have.length(1);
  });

  it('keeps all labels apart and inside', () => {
    const [, width, height] = /viewBox="0 0 (\d+) ([\d.]+)"/.exec(svg)!.map(Number);
    const boxes = textBoxes(svg);
    expect(boxes).to.have.length.greaterThan(30);
    for (const [index, box] of boxes.entries()) {
      expect(box.right, box.content).to.be.lessThan(width!);
      expect(box.bottom, box.content).to.be.lessThan(height!);
      for (const other of boxes.slice(index + 1)) {
        expect(overlap(box, other), `${box.content} and ${other.content}`).to.equal(false);
      }
    }
  });
});
