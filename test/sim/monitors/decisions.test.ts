import { expect } from 'chai';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { DecisionMonitor } from '../../../src/sim/monitors/decisions.js';
import type { MonitorOptions } from '../../../src/sim/monitors/monitor.js';

describe('DecisionMonitor', () => {
  it('accepts without votes only what a replica had decided before the run', () => {
    const violations: string[] = [];
    const reportViolation = (rule: string) => void violations.push(rule);
    const monitor = new DecisionMonitor({ reportViolation } as unknown as MonitorOptions);
    const lagging = replicaId(1);
    const current = replicaId(2);
    monitor.onPrepareOrPromise(lagging, 10);
    monitor.onPrepareOrPromise(current, 20);
    monitor.onEvent(lagging, 'decided', { through: 19 });
    expect(violations).to.deep.equal([]);
    monitor.onPrepareOrPromise(current, 21);
    monitor.onEvent(lagging, 'decided', { through: 20 });
    expect(violations).to.deep.equal(['a majority decides']);
  });
});
