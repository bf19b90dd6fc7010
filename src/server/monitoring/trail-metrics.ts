import type { Trail } from '../../trail/trail.js';
import { counter, gauge, type Family } from './families.js';

export function trailMetrics(trail: Trail | undefined): Family[] {
  const writer = trail?.writer;
  return [
    gauge(
      'synod_trail_failing',
      'Whether the trail cannot be written, or its disk hangs.',
      writer?.isFailing,
    ),
    gauge('synod_trail_bytes', 'Size of the files of the trail.', writer?.bytes),
    counter(
      'synod_trail_displaced_files_total',
      'Total number of files that the trail has deleted early, to leave space for the data.',
      writer?.displacedFiles,
    ),
    counter(
      'synod_trail_gaps_total',
      'Total number of gaps that the trail has declared.',
      writer && Array.from(writer.gaps, ([reason, count]) => [{ reason }, count] as const),
    ),
  ];
}
