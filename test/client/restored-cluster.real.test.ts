import { expect } from 'chai';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { Clerk, ClerkError, startReplica, type RunningReplica } from '../../src/index.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { revisionAt } from '../../src/replica/clock-revision.js';
import { runCommandLine } from '../cli/fake-terminal.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { untilAllServe } from '../support/all-serve.js';
import { freePorts } from '../support/free-ports.js';
import { rejection } from '../support/rejection.js';
import { hangLimitText } from '../support/run-client.js';
import { hangLimitMs } from '../support/run-settings.js';

describe('revisions and watches after a restore', () => {
  const open = new Set<{ close(): Promise<void> }>();
  let directory: Awaited<ReturnType<typeof temporaryDirectory>>;
  let address: string;
  let otherAddress: string;
  const at = (name: string): string => join(directory.path, name);

  beforeEach(async () => {
    directory = await temporaryDirectory();
    [address = '', otherAddress = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  });
  afterEach(async () => {
    for (const each of [...open].reverse()) await each.close();
    open.clear();
    await directory.remove();
  });

  /** Starts a cluster of one replica, which is in memory unless it has a name. */
  async function start(name?: string, listen = address): Promise<RunningReplica> {
    const peers = [{ id: 1, address: peerAddressOf(listen) }];
    const storage = name === undefined ? {} : { dataDirectory: at(name) };
    const replica = await startReplica({ id: 1, peers, listen, ...storage });
    open.add(replica);
    await untilAllServe([replica]);
    return replica;
  }
  async function stop(replica: RunningReplica): Promise<void> {
    open.delete(replica);
    await replica.close();
  }
  function newClerk(endpoints = [address]): Clerk {
    const clerk = new Clerk({ endpoints, timeoutMs: hangLimitMs });
    open.add(clerk);
    return clerk;
  }
  async function synod(...commandLine: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await runCommandLine(commandLine);
    expect(exitCode, stderr).to.equal(0);
    return stdout;
  }
  const save = (file: string) =>
    synod('snapshot', 'save', at(file), '--endpoints', address, '--timeout', hangLimitText);
  async function restore(file: string, name: string, ...flags: string[]): Promise<number> {
    const place = ['--data-dir', at(name), '--id', '1', '--peers', `1=${peerAddressOf(address)}`];
    const printed = await synod('snapshot', 'restore', at(file), '--json', ...place, ...flags);
    return (JSON.parse(printed) as { revision: number }).revision;
  }
  const put = async (clerk: Clerk, value: string): Promise<number> =>
    (await clerk.transaction({ then: [{ put: 'k', value }] })).revision;
  const valueAt = async (clerk: Clerk, revision: number): Promise<string[]> => {
    const values: string[] = [];
    for await (const { value } of clerk.list('k', { revision })) values.push(value);
    return values;
  };
  async function expectClusterChanged(next: Promise<unknown>): Promise<void> {
    const error = await rejection(next, ClerkError);
    expect(error).to.include({ kind: 'refused', reason: 'WRONG_CLUSTER' });
    expect(error.message).to.include('the cluster has changed');
  }

  it('issues no revision or fence twice, also after a restart and a further backup', async () => {
    const first = await start('first');
    const clerk = newClerk();
    const saved = await put(clerk, 'saved');
    await save('backup');
    for (const value of ['lost 1', 'lost 2']) await put(clerk, value);
    const before = await clerk.lock('lock');
    await before.release();
    await stop(first);

    const least = await restore('backup', 'second');
    const second = await start('second');
    const after = await clerk.lock('lock');
    expect(after.fence).to.be.above(before.fence);
    expect(least).to.equal(saved + 1024e9);
    const restored = after.fence - 1;
    expect(restored).to.be.above(least);
    await after.release();
    const last = await put(clerk, 'later');
    await stop(second);

    const restarted = await start('second');
    expect(await valueAt(clerk, restored)).to.deep.equal(['saved']);
    expect((await rejection(valueAt(clerk, restored - 1), ClerkError)).reason).to.equal('REVISION_COMPACTED');
    const fromLost = await clerk.watch('k', { fromRevision: saved + 2 });
    expect((await rejection(fromLost.next(), ClerkError)).reason).to.equal('REVISION_COMPACTED');
    await save('further');
    await stop(restarted);

    // The result needs more than 32 bits.
    expect(await restore('further', 'third', '--bump-revision', String(1e13))).to.equal(last + 1e13);
    await start('third');
    const changes = await clerk.watch('k');
    expect(await put(clerk, 'last')).to.equal(last + 1e13 + 1);
    expect((await changes.next()).value).to.nested.include({
      'entry.revision': last + 1e13 + 1,
      'entry.createRevision': saved,
      'previous.revision': last,
    });
  });

  it('takes the revision of a salvaged cluster from the clock', async () => {
    const first = await start('first');
    const last = await put(newClerk(), 'salvaged');
    await stop(first);
    await synod('member', 'salvage', at('file'), '--data-dir', at('first'));
    expect(await restore('file', 'second')).to.equal(last + 1024e9);
    const earliest = revisionAt(Date.now());
    await start('second');
    expect(await put(newClerk(), 'new')).to.be.within(earliest, revisionAt(Date.now()) + 1);
  });

  it('keeps the revision and the history with --bump-revision 0', async () => {
    const first = await start('first');
    const clerk = newClerk();
    const [older, last] = [await put(clerk, 'older'), await put(clerk, 'last')];
    await save('backup');
    await stop(first);
    expect(await restore('backup', 'second', '--bump-revision', '0')).to.equal(last);
    await start('second');
    expect(await valueAt(clerk, older)).to.deep.equal(['older']);
    expect(await put(clerk, 'new')).to.equal(last + 1);
  });

  for (const flags of [[], ['--bump-revision', '0']]) {
    it(`ends the watches of a clerk after a restore with ${flags.join(' ') || 'the default bump'}`, async () => {
      const first = await start('first');
      const clerk = newClerk();
      const saved = await put(clerk, 'saved');
      await save('backup');
      const running = [await clerk.watch('k'), await newClerk().watch('k', { fromRevision: saved + 1 })];
      const unread = await clerk.watch('k');
      await put(clerk, 'lost');
      for (const changes of running) await changes.next();
      await stop(first);
      await restore('backup', 'second', ...flags);
      await start('second');
      for (const value of ['1', '2', '3']) await put(newClerk(), value);
      for (const changes of [...running, unread]) await expectClusterChanged(changes.next());

      const again = await clerk.watch('k');
      await put(clerk, 'new');
      expect((await again.next()).value).to.nested.include({ 'entry.value': 'new' });
    });
  }

  it('ends a watch if a cluster with the same id is behind it', async () => {
    const first = await start();
    const clerk = newClerk();
    for (const value of ['1', '2']) await put(clerk, value);
    const changes = await clerk.watch('k');
    await stop(first);
    await start();
    await expectClusterChanged(changes.next());
  });

  it('ends a watch if a cluster with the same id has passed its revision', async () => {
    const first = await start();
    const changes = await newClerk().watch('k');
    await put(newClerk(), 'lost');
    await changes.next();
    await stop(first);
    await start();
    for (const value of ['1', '2', '3']) await put(newClerk(), value);
    await expectClusterChanged(changes.next());
  });

  it('gives no two clerks one session after a return to an older copy', async () => {
    const first = await start('first');
    await newClerk().put('k', '');
    await stop(first);
    await cp(at('first'), at('copy'), { recursive: true, filter: (path) => !path.endsWith('/lock') });
    const later = await start('first');
    const [one, other] = [newClerk(), newClerk()];
    await one.append('k', 'x');
    await stop(later);
    await start('copy');
    await one.get('k');
    for (const clerk of [other, other, one]) await clerk.append('k', 'x');
    expect(await one.get('k')).to.equal('xxx');
  });

  it('does not continue a watch at another cluster among the endpoints', async () => {
    const [own] = [await start('own'), await start('other', otherAddress)];
    const clerk = newClerk([address, otherAddress]);
    await put(clerk, 'first');
    const changes = await clerk.watch('k');
    for (const value of ['other 1', 'other 2', 'other 3']) await put(newClerk([otherAddress]), value);
    await stop(own);
    const next = changes.next();
    await start('own');
    await put(clerk, 'own');
    expect((await next).value).to.nested.include({ 'entry.value': 'own' });
  });
});
