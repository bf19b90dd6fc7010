import { expect } from 'chai';
import { ClerkError } from '../../../src/client/errors.js';
import { serverAddress, viewServiceIncarnation } from '../../../src/engines/primary-backup/ids.js';
import { NotPrimary } from '../../../src/engines/primary-backup/replica.js';
import { rejection } from '../../support/rejection.js';
import { InMemoryCluster, pingIntervalMs, viewService } from './in-memory-cluster.js';

const [s1, s2, s3] = ['s1', 's2', 's3'].map(serverAddress) as [
  ReturnType<typeof serverAddress>,
  ReturnType<typeof serverAddress>,
  ReturnType<typeof serverAddress>,
];

describe('a primary/backup server', () => {
  let cluster: InMemoryCluster;

  const start = async (serverCount: number) => {
    cluster = new InMemoryCluster(serverCount);
    await cluster.until(() => serverCount === 1 || cluster.viewServer.state.isBackupReady, 1000);
    await cluster.advance(2 * pingIntervalMs);
  };
  /** Advances the clock until a call has ended. */
  const finish = async <Value>(call: Promise<Value>, limitMs = 10_000): Promise<Value> => {
    let isOver = false;
    const over = () => (isOver = true);
    call.then(over, over);
    await cluster.until(() => isOver, limitMs);
    return call;
  };
  const senderView = (sender = s2, viewNumber = 2) => ({
    viewService: viewServiceIncarnation(cluster.viewServer.state.viewService),
    viewNumber,
    sender,
  });

  afterEach(() => cluster.close());

  it('reports its status', async () => {
    await start(3);
    await finish(cluster.clerk().put('k', 'v'));
    const [first, second, third] = [s1, s2, s3].map((address) => cluster.server(address).status());
    expect(first!.view).to.deep.equal({
      viewService: 'views',
      viewNumber: 2,
      primary: s1,
      backup: s2,
      isAcknowledged: true,
      role: 'primary',
    });
    expect([second!.view?.role, third!.view?.role]).to.deep.equal(['backup', 'idle']);
    expect([first!.keyCount, second!.keyCount, third!.keyCount]).to.deep.equal([1, 1, 0]);
    expect([first, second, third].map((status) => status!.serving)).to.deep.equal([true, true, true]);
    expect(second!.digest).to.equal(first!.digest);
  });

  it('sends its state only to its own backup in the same view', async () => {
    await start(3);
    const { replica } = cluster.server(s1);
    const pull = async (of: ReturnType<typeof senderView>) => {
      const chunks = [];
      for await (const chunk of replica.handlePull(of, new AbortController().signal)) chunks.push(chunk);
      return chunks;
    };
    for (const other of [senderView(s3), senderView(s2, 1), senderView(s2, 3)]) {
      expect((await rejection(pull(other), NotPrimary)).message).to.include(`in view ${other.viewNumber}`);
    }
    const unknownView = { ...senderView(), viewService: viewServiceIncarnation('another') };
    await rejection(pull(unknownView), NotPrimary);
    await rejection(
      (async () => {
        for await (const _ of cluster
          .server(s2)
          .replica.handlePull(senderView(s1), new AbortController().signal));
      })(),
      NotPrimary,
    );
  });

  it('repeats the transfer as the backup when the primary has started a later one', async () => {
    await start(2);
    const clerk = cluster.clerk();
    await finish(clerk.put('k', 'v'));
    const transferCount = cluster.transferCount;
    // A delayed request of an earlier process of the backup.
    const late = cluster.server(s1).replica.handlePull(senderView(), new AbortController().signal);
    const iterator = late[Symbol.asyncIterator]();
    const first = await iterator.next();
    expect(first.value).to.deep.include({ transfer: transferCount + 1 });
    await finish(clerk.put('k', 'w'));
    expect(cluster.transferCount).to.equal(transferCount + 1);
    expect(cluster.server(s2).replica.membership.role).to.deep.include({ transfer: transferCount + 2 });
    expect(cluster.server(s2).replica.state.digest()).to.deep.equal(
      cluster.server(s1).replica.state.digest(),
    );
  });

  it('discards as the backup a write that the primary never committed', async () => {
    await start(3);
    const clerk = cluster.clerk();
    await finish(clerk.put('k', 'v'));
    // The backup applies the write, but its acknowledgement is lost. Then it is considered dead and becomes the backup again.
    cluster.disconnect(s2, s1);
    const write = finish(clerk.put('k', 'w', { timeoutMs: 20_000 }), 20_000);
    await cluster.until(() => cluster.server(s2).replica.state.applied === 2, 2000);
    cluster.crash(s3);
    cluster.disconnect(s2, viewService);
    await cluster.until(() => cluster.viewServer.state.view.backup === undefined, 5000);
    await write;
    cluster.reconnectAll();
    await cluster.until(() => cluster.viewServer.state.isBackupReady, 5000);
    await finish(clerk.append('k', 'x'));
    expect(await finish(clerk.get('k'))).to.equal('wx');
    expect(cluster.server(s2).status().digest).to.equal(cluster.server(s1).status().digest);
    expect(cluster.failures).to.deep.equal([]);
  });

  it('pings at once after a new role, and after a request from an unknown view', async () => {
    await start(2);
    cluster.crash(s1);
    await cluster.until(() => cluster.server(s2).replica.membership.view.primary === s2, 1000);
    const viewReceivedAtMs = cluster.clock.now();
    await cluster.until(() => cluster.viewServer.state.isAcknowledged, 2 * pingIntervalMs);
    expect(cluster.clock.now() - viewReceivedAtMs).to.be.below(5);
    await cluster.advance(1);
    const { pingCount } = cluster;
    const unknown = { senderView: senderView(s1, 9), slot: 0, commands: [], transfer: 1 };
    await cluster.advance(0.6 * pingIntervalMs);
    expect(cluster.server(s2).replica.handleForward(unknown).kind).to.equal('not-ready');
    expect(cluster.server(s2).replica.handleForward(unknown).kind).to.equal('not-ready');
    await cluster.advance(1);
    expect(cluster.pingCount - pingCount, 'once for several requests').to.equal(1);
  });

  it('stops serving after a restart of the view service, and reports the reason', async () => {
    await start(3);
    const clerk = cluster.clerk();
    await finish(clerk.put('k', 'v'));
    cluster.restartViewService();
    await cluster.advance(1000);
    expect(cluster.viewServer.state.view.viewNumber, 'no server joins its views').to.equal(0);
    for (const address of cluster.addresses) {
      const { trouble, serving, view } = cluster.server(address).status();
      expect([view?.role, serving]).to.deep.equal(['disowned', false]);
      expect(trouble).to.include('start them again');
    }
    const error = await finish(rejection(clerk.get('k', { timeoutMs: 1000 }), ClerkError));
    expect(error.message).to.include('start them again');
    for (const address of cluster.addresses) cluster.crash(address);
    for (const address of cluster.addresses) cluster.start(address);
    await cluster.until(() => cluster.viewServer.state.isBackupReady, 2000);
    expect(await finish(cluster.clerk().get('k')), 'the data is lost').to.equal('');
  });

  it('reports an unreachable view service, and continues in its current view', async () => {
    await start(2);
    for (const address of cluster.addresses) cluster.disconnect(address, viewService);
    await cluster.advance(1000);
    await finish(cluster.clerk().put('k', 'v'));
    expect(cluster.server(s1).status().trouble).to.include('the view service is not responding');
    cluster.reconnectAll();
    await cluster.advance(1000);
    expect(cluster.server(s1).status().trouble).to.equal('');
  });
});
