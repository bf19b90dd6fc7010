import { expect } from 'chai';
import { ClerkError } from '../../src/client/errors.js';
import { acquireLock } from '../../src/client/recipes/lock.js';
import { Mirror } from '../../src/client/watches/mirror.js';
import { RoundRobinSelector } from '../../src/client/endpoints/round-robin-selector.js';
import type { StoreClient } from '../../src/client/store/client.js';
import { Entry, type Page, type StoreConnection } from '../../src/client/store/requests.js';
import { updateKeys } from '../../src/client/recipes/update.js';
import { CallError } from '../../src/rpc/call-error.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { seededRandom } from '../../src/runtime/random.js';
import { newStoreClient } from '../../src/sim/store-client.js';
import { FakeClock } from '../support/fake-clock.js';
import { rejection } from '../support/rejection.js';
import { timeControl, Watched, type TimeControl } from './clerk-fixture.js';

const failure = (code: CallError['code'], reason: CallError['reason']) =>
  new CallError({ code, reason, message: reason });
const denied = failure('PERMISSION_DENIED', 'ACCESS_DENIED');
const compacted = failure('OUT_OF_RANGE', 'REVISION_COMPACTED');
const unknown = failure('UNKNOWN', 'OUTCOME_UNKNOWN');
const unavailable = failure('UNAVAILABLE', 'UNKNOWN');

const revision = 7;
const committed = { succeeded: true, revision, results: [[]] };
const page = (key: string, value = ''): Page => ({
  entries: [new Entry({ key, bytes: Buffer.from(value), revision, createRevision: revision, version: 1 })],
  hasMore: false,
  count: 1,
  revision,
});

/** A call that has these outcomes in turn, and then repeats the last. */
const inTurn =
  <Reply>(...outcomes: (Reply | CallError)[]) =>
  (): Promise<Reply> => {
    const outcome = (outcomes.length > 1 ? outcomes.shift() : outcomes[0]) as Reply | CallError;
    return outcome instanceof CallError ? Promise.reject(outcome) : Promise.resolve(outcome);
  };

describe('the recipes of a clerk, with a scripted replica', () => {
  let clock: FakeClock;
  let time: TimeControl;
  let closing: Cancellation;
  let replica: { -readonly [Name in keyof StoreConnection]?: StoreConnection[Name] };
  let store: StoreClient;
  let endWatch: (error: CallError) => void;

  beforeEach(() => {
    clock = new FakeClock();
    time = timeControl(clock);
    closing = new Cancellation();
    replica = {
      async *watch(_watch, { signal, onOpen }) {
        await onOpen?.({ revision });
        await new Promise<void>((resolve, reject) => {
          endWatch = reject;
          signal.addEventListener('abort', resolve);
        });
      },
    };
    const connection = {
      address: 'replica',
      execute: inTurn<never>(denied),
      store: replica as StoreConnection,
      close: () => undefined,
    };
    const random = seededRandom(1);
    store = newStoreClient(new RoundRobinSelector([connection], random), clock, random, closing);
  });
  afterEach(async () => {
    closing.abort();
    await time.pass(0);
    expect(clock.waiting, 'timers after the end of the clerk').to.equal(0);
  });

  for (const cause of [compacted, unavailable]) {
    it(`lists a mirror again after ${cause.code}, and finds another value with the same revision`, async () => {
      replica.query = inTurn(page('k'), compacted, page('k', 'old'));
      const mirror = await time.finish(Mirror.open(store, 'k'));
      const next = mirror.changes().next();
      replica.query = inTurn(page('k', 'new'));
      endWatch(cause);
      expect((await time.finish(next)).value).to.nested.include({
        'previous.value': 'old',
        'entry.value': 'new',
      });
    });
  }

  it('reports why a mirror cannot recover, and keeps trying', async () => {
    replica.query = inTurn(page('k'));
    const mirror = await Mirror.open(store, 'k');
    replica.query = inTurn<Page>(denied);
    endWatch(unavailable);
    await time.pass(500);
    expect(mirror).to.nested.include({ connected: false, size: 1, 'error.reason': 'ACCESS_DENIED' });
    replica.query = inTurn(page('k'));
    await clock.runUntil(() => mirror.connected, 5000);
    expect(mirror.error).to.equal(undefined);
  });

  it('leaves nothing running if a mirror cannot be opened', async () => {
    for (const [cause, kind] of [
      [denied, 'refused'],
      [unavailable, 'timed-out'],
    ] as const) {
      replica.query = inTurn<Page>(cause);
      const opening = rejection(Mirror.open(store, 'k', { timeoutMs: 300 }), ClerkError);
      expect(await time.finish(opening)).to.include({ kind });
      expect(clock.waiting).to.equal(0);
    }
  });

  it('does not repeat an update whose outcome is unknown', async () => {
    replica.transact = inTurn(committed, unknown, committed);
    expect(
      (
        await rejection(
          updateKeys(store, ['k'], () => ['v']),
          ClerkError,
        )
      ).outcome,
    ).to.equal('unknown');
  });

  it('reports an update as not executed if its read fails, or its comparisons do', async () => {
    for (const outcome of [unavailable, { ...committed, succeeded: false }]) {
      replica.transact = inTurn(outcome);
      const update = updateKeys(store, ['k'], () => ['v'], { timeoutMs: 300 });
      expect(await time.finish(rejection(update, ClerkError))).to.include({
        kind: 'timed-out',
        outcome: 'not-executed',
      });
    }
  });

  it('repeats an update after a retried commit only while the store remembers its request id', async () => {
    const update = (revisionsLater: number, ...failures: CallError[]) => {
      const failed = { ...committed, succeeded: false, revision: revision + revisionsLater };
      replica.transact = inTurn(committed, ...failures, failed, committed);
      return time.finish(updateKeys(store, ['k'], () => ['v']));
    };
    await update(1, unavailable);
    await update(70_000);
    expect((await rejection(update(70_000, unavailable), ClerkError)).outcome).to.equal('unknown');
  });

  it('aborts an update that is computing when the clerk closes', async () => {
    replica.transact = inTurn(committed);
    const update = rejection(
      updateKeys(store, ['k'], () => new Promise(() => undefined)),
      ClerkError,
    );
    await time.pass(10);
    closing.abort();
    expect((await time.finish(update)).kind).to.equal('aborted');
  });

  /** Waits behind another holder, and then loses the cluster. */
  async function waitIntoOutage(timeoutMs: number) {
    const own = page('lock/2');
    const holder = new Entry({
      key: 'lock/1',
      bytes: Buffer.of(),
      revision: 1,
      createRevision: 1,
      version: 1,
    });
    replica.grantLease = inTurn('2');
    replica.revokeLease = inTurn<undefined>(unavailable);
    replica.transact = inTurn(committed);
    replica.query = inTurn<Page>({ ...own, entries: [...own.entries, holder] }, unavailable);
    const waiting = new Watched(acquireLock(store, clock, 'lock', { ttlSeconds: 600, timeoutMs }));
    await time.pass(10);
    endWatch(unavailable);
    return waiting;
  }

  for (const hasExpired of [false, true])
    it(`renews a lease whose grant was slow${hasExpired ? ', or replaces it if it has expired' : ''}`, async () => {
      const grant = inTurn('1', '2');
      replica.grantLease = () => (clock.now() < 5000 ? Promise.reject(unavailable) : grant());
      replica.renewLease = inTurn(hasExpired ? failure('NOT_FOUND', 'LEASE_NOT_FOUND') : 3, 3);
      const granted = store.lease(3);
      await time.pass(15_000);
      expect(await granted).to.nested.include({ id: hasExpired ? '2' : '1', 'ended.aborted': false });
    });

  it('resumes a watch at another group, but not in another history of the same group', async () => {
    const history = (group: number, historyId: string) => ({ stateVersion: 16, group, historyId });
    replica.describe = inTurn(history(1, 'a'), history(2, 'b'), history(1, 'c'));
    replica.query = inTurn(page('k'));
    const next = new Watched((await store.watch('k')).next());
    await time.pass(10);
    expect(next.outcome).to.equal('pending');
    endWatch(unavailable);
    await time.pass(1000);
    expect(await rejection(next.promise, ClerkError)).to.include({ reason: 'WRONG_CLUSTER' });
  });

  it('returns no lease whose time has passed before each response', async () => {
    replica.grantLease = () => clock.sleep(1500, closing).then(() => '1');
    replica.renewLease = () => clock.sleep(clock.now() < 6000 ? 1500 : 0, closing).then(() => 1);
    const granted = store.lease(1);
    await time.pass(10_000);
    expect((await granted).ended.aborted).to.equal(false);
  });

  it('returns a lease although each response takes most of its time', async () => {
    replica.grantLease = () => clock.sleep(600, closing).then(() => '1');
    replica.renewLease = () => clock.sleep(600, closing).then(() => 1);
    const granted = new Watched(store.lease(1));
    await time.pass(3000);
    expect(granted.outcome).not.to.be.oneOf(['pending', 'rejected']);
  });

  it('waits for a lock through an outage that is longer than the timeout of a call', async () => {
    const waiting = await waitIntoOutage(Infinity);
    await time.pass(store.options.timeoutMs + 1000);
    replica.query = inTurn(page('lock/2'));
    await time.finish(waiting.promise);
  });

  it('gives up on a lock soon after its timeout, although the lease cannot be revoked', async () => {
    const waiting = await waitIntoOutage(500);
    await time.pass(3000);
    expect(waiting.outcome).to.equal('rejected');
  });

  it('takes a lock although a grant, a put and a revocation have unknown outcomes', async () => {
    const revoked: string[] = [];
    const revoke = inTurn(unknown, undefined);
    replica.grantLease = inTurn(unknown, '1', '2');
    replica.transact = inTurn(unknown, committed);
    replica.revokeLease = (id) => revoke().then(() => void revoked.push(id));
    replica.query = inTurn(page('lock/2'));
    const lock = await time.finish(acquireLock(store, clock, 'lock'));
    expect([lock.lost.aborted, revoked]).to.deep.equal([false, ['1']]);
  });

  it('loses a lock when the watch of its key reports a deletion', async () => {
    replica.grantLease = inTurn('1');
    replica.revokeLease = inTurn(undefined);
    replica.transact = inTurn(committed);
    replica.query = inTurn(page('lock/1'));
    replica.watch = async function* () {
      await clock.sleep(500);
      yield { changes: [{ kind: 'delete', key: 'lock/1', revision: 8, previous: undefined }], revision: 8 };
    };
    const lock = await acquireLock(store, clock, 'lock');
    await clock.runUntil(() => lock.lost.aborted, 1000);
  });
});
