import type { LaneCounts } from '../../replica/queue/lane.js';
import type { RequestQueue } from '../../replica/queue/request-queue.js';
import { counter, gauge, type Family, type Labels } from './families.js';
import type { LabelOf } from './quota-metrics.js';

/** Clients have no label, because their number has no bound. `synod top` names them. */
export function queueMetrics(queue: RequestQueue, labelOf: LabelOf): Family[] {
  const lanes = queue.counts();
  const series = (field: keyof LaneCounts): [Labels, number][] =>
    lanes.map((lane) => [
      { cause: lane.cause, prefix: lane.prefix === undefined ? '' : labelOf(lane.prefix) },
      lane[field],
    ]);
  return [
    gauge('synod_requests_waiting', 'Number of requests that wait for their turn.', series('waiting')),
    counter('synod_requests_delayed_total', 'Total number of requests that had to wait.', series('delayed')),
    counter(
      'synod_requests_rejected_total',
      'Total number of requests that got no turn.',
      series('rejected'),
    ),
  ];
}
