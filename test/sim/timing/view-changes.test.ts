import { expect } from 'chai';
import { ClerkError } from '../../../src/client/errors.js';
import { serverAddress, type ServerAddress } from '../../../src/engines/primary-backup/ids.js';
import { InMemoryCluster, pingIntervalMs } from '../../engines/primary-backup/in-memory-cluster.js';
import { rejection } from '../../support/rejection.js';

const [s1, s2, s3] = [serverAddress('s1'), serverAddress('s2'), serverAddress('s3')];
/** A server is dead after five intervals without a ping, which the next tick of the view service detects. */
const detectionIntervals = 6;

describe('The timing of primary/backup, in ping intervals', () => {
  let cluster: InMemoryCluster;

  const within = (intervals: number, condition: () => boolean): Promise<void> =>
    cluster.until(condition, intervals * pingIntervalMs);

  /** Whether the view has these members, and both have confirmed it. */
  const hasView = (primary: ServerAddress, backup: ServerAddress | undefined): boolean => {
    const { view, isAcknowledged, isBackupReady } = cluster.viewServer.state;
    const isConfirmed = isAcknowledged && (backup === undefined || isBackupReady);
    return isConfirmed && view.primary === primary && view.backup === backup;
  };

  async function finish<Value>(intervals: number, call: Promise<Value>): Promise<Value> {
    let isOver = false;
    const over = () => (isOver = true);
    call.then(over, over);
    await within(intervals, () => isOver);
    return call;
  }

  /** Starts the servers, and expects a view with primary and backup within 3 intervals. */
  async function start(serverCount: number): Promise<void> {
    cluster = new InMemoryCluster(serverCount);
    await within(3, () => hasView(s1, serverCount > 1 ? s2 : undefined));
    await finish(1, cluster.clerk().put('a', '1'));
  }

  afterEach(() => cluster.close());

  for (const [role, dead, primary] of [
    ['primary', s1, s2],
    ['backup', s2, s1],
  ] as const) {
    it(`has a new backup with the state within 9 after the ${role} dies, and completes a write within 10`, async () => {
      await start(3);
      cluster.crash(dead);
      const write = cluster.clerk().put('a', '2');
      await within(detectionIntervals + 3, () => hasView(primary, s3));
      await finish(1, write);
    });

    it(`continues without a backup within 7 after the ${role} dies`, async () => {
      await start(2);
      cluster.crash(dead);
      await within(detectionIntervals + 1, () => hasView(primary, undefined));
    });

    it(`does not wait for missing pings after the ${role} restarts`, async () => {
      await start(2);
      cluster.crash(dead);
      cluster.start(dead);
      await finish(4, cluster.clerk().put('a', '2'));
      await within(2, () => hasView(primary, dead));
    });
  }

  it('completes a write within 10 after the backup can reach the primary for its transfer', async () => {
    cluster = new InMemoryCluster(2);
    cluster.disconnect(s2, s1);
    await cluster.advance(3 * pingIntervalMs);
    const write = cluster.clerk().put('a', '1');
    await cluster.advance(3 * pingIntervalMs);
    cluster.crash(s2);
    cluster.start(s2);
    cluster.reconnectAll();
    await finish(10, write);
  });

  it('reports a dead end within 6 at the view service, and within 1 more at a restarted server', async () => {
    await start(1);
    cluster.crash(s1);
    await within(detectionIntervals, () => cluster.viewServer.state.unavailableReason !== '');
    cluster.start(s1);
    const { unavailableReason } = cluster.viewServer.state;
    await within(1, () => cluster.server(s1).status().trouble === unavailableReason);
  });

  it('reports the restart of the view service at every server within 1', async () => {
    await start(2);
    cluster.restartViewService();
    await within(1, () =>
      [s1, s2].every((each) => cluster.server(each).status().trouble.includes('restarted')),
    );
  });

  it('fails a call in a dead end at its deadline', async () => {
    await start(1);
    cluster.crash(s1);
    const timeoutMs = 30 * pingIntervalMs;
    const startMs = cluster.clock.now();
    const error = await finish(31, rejection(cluster.clerk().get('a', { timeoutMs }), ClerkError));
    expect(error.kind).to.equal('timed-out');
    expect(cluster.clock.now() - startMs).to.be.closeTo(timeoutMs, 1);
  });
});
