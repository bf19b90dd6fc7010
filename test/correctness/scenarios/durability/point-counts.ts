import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { isPoint, points, type Point, type PointCounts } from './points.js';

/** Counts the points passed by one process. Written to a file at each pass, so that the counts survive kill -9. */
export class PointCounter {
  readonly #file: number;
  readonly #counts = new Float64Array(points.length);

  constructor(path: string) {
    this.#file = openSync(path, 'w');
  }

  increment(point: Point): void {
    const index = points.indexOf(point);
    const count = (this.#counts[index] ?? 0) + 1;
    this.#counts[index] = count;
    const { BYTES_PER_ELEMENT: bytes } = Float64Array;
    writeSync(this.#file, this.#counts, index * bytes, bytes, index * bytes);
  }

  close(): void {
    closeSync(this.#file);
  }
}

/** Adds up the counter files in a directory. */
export function readPointCounts(directory: string): PointCounts {
  const sums = Object.fromEntries(points.map((point) => [point, 0])) as Record<Point, number>;
  for (const name of readdirSync(directory)) {
    const bytes = readFileSync(join(directory, name));
    for (let index = 0; (index + 1) * 8 <= bytes.length; index += 1) {
      const point = points[index] ?? '';
      if (isPoint(point)) sums[point] += bytes.readDoubleLE(8 * index);
    }
  }
  return sums;
}
