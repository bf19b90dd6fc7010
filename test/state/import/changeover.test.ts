import { expect } from 'chai';
import { mapCommand } from '../../../src/replica/shards/local-group.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { ChangeoverPhase } from '../../../src/state/messages/changeover.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { encodeIssuer } from '../../../src/state/codec/issuer.js';
import { canBeginImport, importStepProblem, type ImportAction } from '../../../src/state/import/steps.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { DrivenState, putting, transaction } from '../driven-state.js';
import { groupNamed } from '../shards/two-groups.js';

const lock = { key: 'lock', value: 'holder', createRevision: 2, modRevision: 2, version: 1, lease: '7' };
const begin = { kind: 'begin', compactRevision: 0 } as const;
const finish = { kind: 'finish', auth: initialAuth } as const;
const confirm = { kind: 'confirm' } as const;
const fence = (alarmId: string) =>
  ({ kind: 'fence', sourceClusterId: '18446744073709551615', alarmId }) as const;
const abort = (alarmId?: string) => ({ kind: 'abort', alarmId }) as const;
const copying: ImportAction[] = [
  begin,
  { kind: 'changes', changes: [lock], isComplete: true },
  { kind: 'leases', leases: [{ id: '7', ttlSeconds: 5 }] },
];

describe('a changeover in the replicated state', () => {
  let driven: DrivenState;

  /** Applies a step, and continues from a snapshot. Returns the problem. */
  function step(action: ImportAction, run = 'first', number = driven.state.administration.importStep + 1) {
    const result = driven.apply({ kind: 'import', run, number, action });
    const digest = driven.state.digest();
    driven.reload();
    expect(driven.state.digest()).to.deep.equal(digest);
    return 'problem' in result ? result.problem : undefined;
  }
  function steps(actions: readonly ImportAction[], run = 'first') {
    for (const action of actions) expect(step(action, run), action.kind).to.equal(undefined);
  }
  const phase = () => driven.state.administration.changeover?.phase;
  const isOpen = () => !driven.state.administration.isImporting;
  const renewalOf = (id: string) => driven.state.versions.leases.get(id)!.renewal;
  function expires(id: string, renewal = renewalOf(id)): boolean {
    driven.apply({ kind: 'expire-lease', id, renewal });
    return driven.state.versions.leases.get(id) === undefined;
  }

  const size = () => driven.state.store.size;

  beforeEach(() => (driven = new DrivenState()));

  describe('of a trial', () => {
    const trial = {
      sourceClusterId: '5',
      isMove: false,
      isRestricted: false,
      isTrusted: false,
      hasMismatch: false,
    };
    const claim = (change: Partial<typeof trial> = {}) => ({ kind: 'claim', ...trial, ...change }) as const;
    const rewrite = (modRevision: number) => ({ ...lock, modRevision, version: modRevision - 1 });

    it('records the size of the source only from state version 17 on', () => {
      const sourceSize = { usedBytes: 4096, revision: 2, compactRevision: 1 };
      const contact = { timeMs: 1, lagRevisions: 0, failedComparisons: 0, sourceSize };
      const recorded = [16, 17].map((initialStateVersion) => {
        driven.state = new KeyValueStateMachine({
          sessionParameters: defaultSessionParameters,
          initialStateVersion,
        });
        steps([claim(), { kind: 'report', isRestricted: false, contact }]);
        return driven.state.administration.source?.contact?.sourceSize;
      });
      expect(recorded).to.deep.equal([undefined, sourceSize]);
    });

    it('continues at the last whole revision, without the leases of the former run', () => {
      steps([claim(), ...copying, { kind: 'changes', changes: [rewrite(3)], isComplete: false }]);
      expect(step({ kind: 'compact', revision: 2 })).to.include('ahead of the copy');
      expect(step(claim(), 'second', 2)).to.equal(undefined);
      expect(step(copying[2]!)).to.equal('another import has begun');
      expect([size(), driven.state.versions.leases.size]).to.deep.equal([1, 0]);
      steps(
        [
          { kind: 'changes', changes: [rewrite(3), rewrite(4)], isComplete: true },
          { kind: 'compact', revision: 4 },
        ],
        'second',
      );
      expect(driven.state.versions).to.include({ revision: 4, compactRevision: 4 });
      expect(driven.state.administration.source).to.include({ imports: 1, mismatches: 0 });
    });

    it('passes a copy on only to a run that may read it, and that names its source', () => {
      const kept = (first: Partial<typeof trial>, second: Partial<typeof trial>, run = 'second') => {
        driven = new DrivenState();
        steps([claim(first), ...copying]);
        steps([claim(second)], run);
        return size() === 1;
      };
      const restricted = { isRestricted: true };
      expect([
        kept({}, {}),
        kept(restricted, { isTrusted: true }),
        kept(restricted, {}, 'first'),
      ]).not.to.include(false);
      expect([
        kept(restricted, {}),
        kept({}, { sourceClusterId: '6' }),
        kept({}, { hasMismatch: true }),
      ]).not.to.include(true);
      expect(driven.state.administration.source!.mismatches).to.equal(1);
    });

    it('yields to a move until that is aborted, and revives no run by a late claim', () => {
      steps([claim({ isMove: true }), ...copying]);
      expect(step(claim(), 'second')).to.equal('another import has begun');
      steps([fence('11')]);
      expect(step(claim({ isMove: true }), 'second')).to.equal('another import has fenced its source');
      steps([abort('11')]);
      expect(step(claim({ isMove: true }), 'first', 1)).to.equal('another import has begun');
      steps([claim()], 'second');
      expect(size()).to.equal(1);
    });
  });

  it('opens only after each relay has closed for this fence, or its replica was removed', () => {
    const members = [1, 2].map((id) => ({ id: replicaId(id), address: `host:${id}` }));
    driven.state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters, members });
    const open = (id: number) => ({ kind: 'open-relay', replicaId: id }) as const;
    const close = (id: number, alarmId: string) => ({ kind: 'close-relay', replicaId: id, alarmId }) as const;
    steps([open(1), open(2), open(3)], 'relay');
    expect(isOpen()).to.equal(false);
    steps(copying);
    expect(step(finish)).to.include('may still relay');
    steps([fence('11'), close(1, '11'), abort('11'), open(1), close(1, '11')]);
    steps([...copying, fence('12'), close(1, '11'), close(2, '12')], 'second');
    expect(step(open(2))).to.equal('another import has fenced its source');
    expect(step(finish, 'second')).to.equal('replica 1 may still relay its clients to etcd');
    steps([close(1, '12'), finish], 'second');
    expect(step(open(1))).to.equal('the cluster is not empty');
  });

  it('records the users at the opening, and the targets of relays after it, from state version 18 on', () => {
    const members = [1, 2].map((id) => ({ id: replicaId(id), address: `host:${id}` }));
    const route = { target: 'etcd:2379', urls: ['http://etcd:2379'] };
    const routing = (id: number, to?: typeof route) =>
      ({ kind: 'route-relay', replicaId: id, route: to }) as const;
    const openAt = (initialStateVersion: number) => {
      const sessionParameters = defaultSessionParameters;
      driven.state = new KeyValueStateMachine({ sessionParameters, members, initialStateVersion });
      steps([...copying, fence('11'), { kind: 'finish', auth: { ...initialAuth, revision: 9 } }, confirm]);
      return driven.state.administration.changeover?.sourceAuth;
    };
    expect([openAt(17), step(routing(1, route))]).to.deep.equal([undefined, 'not available']);
    expect(openAt(18)).to.deep.equal({ isEnabled: false, revision: 9 });
    steps([routing(1, route), { kind: 'freeze', alarmId: '21' }, routing(2, route), routing(1)]);
    expect(driven.state.administration.relays).to.deep.equal({
      replicaIds: [],
      routes: [{ replicaId: 2, ...route }],
    });
    driven.state.beginCluster();
    expect(driven.state.administration.relays).to.equal(undefined);
  });

  describe('back to etcd', () => {
    const freeze = (alarmId: string) => ({ kind: 'freeze', alarmId }) as const;
    const thaw = (alarmId: string) => ({ kind: 'thaw', alarmId }) as const;
    const handOver = (alarmId: string, successorClusterId = '5') =>
      ({ kind: 'hand-over', alarmId, successorClusterId }) as const;
    const frozen = () => driven.state.administration.freeze;

    it('rejects the writes that are on their way, and holds the leases until a thaw renews them', () => {
      driven.run({ kind: 'grant-lease', id: '7', ttlSeconds: 5 });
      const before = renewalOf('7');
      steps([freeze('21')]);
      const late = Buffer.concat([
        encodeIssuer({ fence: 0, user: '' }),
        encodeCommand({ kind: 'renew-leases', ids: ['7'] }),
      ]);
      expect(driven.apply(late)).not.to.have.property('ids');
      expect(expires('7')).to.equal(false);
      for (const action of [begin, abort(), confirm]) expect(step(action)).to.equal('the cluster is frozen');
      steps([thaw('21')]);
      expect([expires('7', before), expires('7')]).to.deep.equal([false, true]);
    });

    it('is decided by the first of thaw and handover, also if steps arrive late', () => {
      steps([freeze('21'), thaw('21')]);
      expect(step(freeze('21'), 'first', 1)).to.include('another command');
      expect(step(handOver('21'))).to.equal('the cluster was thawed');
      steps([freeze('22'), freeze('23'), thaw('21')], 'second');
      expect(frozen()).to.include({ alarmId: '22' });
      steps([handOver('22'), handOver('22')]);
      for (const action of [thaw('22'), freeze('24'), handOver('22', '6')])
        expect(step(action)).to.include('handed over');
      driven.state.beginCluster();
      expect(frozen()).to.equal(undefined);
    });

    it('remembers a loss in the restored etcd until the thaw', () => {
      const observe = (alarmId: string, urls: string[], loss?: string) =>
        ({ kind: 'observe-restored', alarmId, restored: { urls, loss } }) as const;
      steps([freeze('21'), observe('21', ['a'], 'a write'), observe('21', ['a', 'b']), freeze('22')]);
      expect(step(observe('20', []))).to.equal('the cluster was thawed');
      expect(frozen()?.restored).to.deep.equal({ urls: ['a', 'b'], loss: 'a write' });
      steps([thaw('21'), freeze('23')]);
      expect(frozen()?.restored).to.equal(undefined);
    });

    it('is refused during an import, and during the hold after it', () => {
      steps([...copying, fence('11')]);
      expect(step(freeze('21'))).to.include('closed until');
      steps([finish]);
      expect(step(freeze('21'))).to.include('--confirm');
    });
  });

  it('is decided by the first of finish and abort, in every order of late and repeated steps', () => {
    const late = {
      finish: () => step(finish, 'first', 5),
      'finish with the next number': () => step(finish),
      fence: () => step(fence('11'), 'first', 4),
      'abort of this attempt': () => step(abort('11'), 'first', 0),
      'abort of any': () => step(abort(), 'second', 0),
      'abort of another': () => step(abort('12'), 'second', 0),
    };
    const names = Object.keys(late) as (keyof typeof late)[];
    for (const order of names.flatMap((one) =>
      names.flatMap((two) => names.map((three) => [one, two, three])),
    )) {
      driven = new DrivenState();
      steps([...copying, fence('11')]);
      let expected = ChangeoverPhase.FENCING;
      for (const name of order) {
        late[name]();
        if (expected === ChangeoverPhase.FENCING && name.startsWith('finish'))
          expected = ChangeoverPhase.HOLDING;
        if (expected === ChangeoverPhase.FENCING && /this|any/.test(name)) expected = ChangeoverPhase.ABORTED;
        expect([phase(), isOpen()], order.join()).to.deep.equal([
          expected,
          expected === ChangeoverPhase.HOLDING,
        ]);
      }
    }
  });

  it('lets no import begin while etcd may be fenced, and remembers an aborted alarm until the next one', () => {
    steps([...copying, fence('11')]);
    expect(canBeginImport(driven.state.administration, driven.state.versions)).to.equal(false);
    expect(step(begin, 'second')).to.equal('another import has fenced its source');
    expect(step(fence('12'))).to.equal('the import already has a fence');
    steps([abort('11')], 'second');
    expect(step(finish)).to.equal('the import was aborted');
    steps(copying, 'second');
    expect(driven.state.administration.changeover).to.include({
      phase: ChangeoverPhase.ABORTED,
      alarmId: '11',
    });
    steps([abort('11'), fence('12'), abort('11'), finish], 'second');
    expect(driven.state.administration.changeover).to.include({
      phase: ChangeoverPhase.HOLDING,
      sourceClusterId: '18446744073709551615',
      alarmId: '12',
      revision: 2,
    });
  });

  it('forgets an aborted alarm, and holds nothing, when an import without a fence opens the store', () => {
    steps([...copying, fence('11'), abort()]);
    steps([...copying, finish], 'second');
    expect(phase()).to.equal(undefined);
    expect(step(confirm)).to.equal('no import with a fence has finished');
    expect(expires('7')).to.equal(true);
  });

  it('aborts an import before its fence or its first step, and leaves a used store alone', () => {
    steps([abort()], 'second');
    expect(step(begin, 'first', 1)).to.equal('the import was aborted');
    expect(isOpen()).to.equal(true);
    steps([...copying, abort()]);
    expect(step(fence('11'))).to.equal('the import was aborted');
    expect([isOpen(), driven.state.store.size]).to.deep.equal([false, 1]);

    driven = new DrivenState();
    driven.run(transaction(putting('precious')));
    const digest = driven.state.digest();
    steps([abort()]);
    expect(driven.state.digest()).to.deep.equal(digest);
  });

  it('holds an imported lease, also after its renewal, until the confirmation renews it once', () => {
    steps([...copying, fence('11')]);
    expect(step(confirm)).to.equal('no import with a fence has finished');
    steps([finish]);
    expect(expires('7')).to.equal(false);
    const issuer = encodeIssuer({ fence: driven.state.administration.fence, user: '' });
    const renewal = Buffer.concat([issuer, encodeCommand({ kind: 'renew-leases', ids: ['7'] })]);
    expect(driven.apply(renewal)).to.deep.include({ ids: ['7'] });
    expect(expires('7')).to.equal(false);
    for (const id of ['8', '9']) driven.run({ kind: 'grant-lease', id, ttlSeconds: 5 });
    expect(expires('8')).to.equal(true);

    const held = renewalOf('7');
    const own = renewalOf('9');
    steps([confirm], 'second');
    expect(renewalOf('9')).to.equal(own);
    expect(expires('7', held)).to.equal(false);
    const released = renewalOf('7');
    steps([confirm, abort()], 'third');
    expect(phase()).to.equal(ChangeoverPhase.CONFIRMED);
    expect(expires('7', released)).to.equal(true);
    expect(driven.state.store.size).to.equal(0);
  });

  it('lets a client revoke a held lease, and does not hold a new one with its id', () => {
    steps([...copying, fence('11'), finish]);
    driven.run({ kind: 'revoke-lease', id: '7' });
    expect(driven.state.store.size).to.equal(0);
    driven.run({ kind: 'grant-lease', id: '7', ttlSeconds: 5 });
    expect(expires('7')).to.equal(true);
  });

  it('can be aborted and confirmed above the quota', () => {
    const limit = () =>
      driven.apply({ kind: 'set-limits', quotaBytes: 1, historyBytes: 1000, isDefault: false });
    steps([...copying, fence('11')]);
    limit();
    expect(step(finish)).to.include('quota');
    steps([abort('11')]);
    expect(phase()).to.equal(ChangeoverPhase.ABORTED);

    driven = new DrivenState();
    steps([...copying, fence('11'), finish]);
    limit();
    steps([confirm]);
  });

  it('adds no group during the hold, because groups renew leases', () => {
    const command = mapCommand({ $case: 'join', value: { groups: [groupNamed('two')] } }, groupNamed('one'));
    const join = () => JSON.stringify(driven.apply({ kind: 'shard', command }));
    steps([...copying, fence('11'), finish]);
    expect(join()).to.include('migrate --confirm');
    steps([confirm]);
    join();
    expect(driven.state.administration.sharding).not.to.equal(undefined);
  });

  it('is not part of a restored cluster', () => {
    steps([...copying, fence('11'), finish]);
    driven.state.beginCluster();
    expect(phase()).to.equal(undefined);
    expect(expires('7')).to.equal(true);
  });

  describe('that has recorded the members of its source', () => {
    const watched = { ...fence('11'), sourceUrls: ['http://etcd:2379'] };
    const observe = (seen: { loss?: string; isSourceStopped?: boolean }) =>
      ({ kind: 'observe', ...seen }) as const;

    it('is confirmed only while the source is known to have stopped', () => {
      steps([...copying, watched]);
      expect(step(observe({ isSourceStopped: true }))).to.include('no import with a fence has finished');
      steps([finish]);
      expect(step(confirm)).to.include('no command has watched');
      steps([observe({ isSourceStopped: true }), observe({ isSourceStopped: false })]);
      expect(step(confirm)).to.include('no command has watched');
      steps([observe({ isSourceStopped: true }), confirm, observe({ isSourceStopped: false })]);
      expect(driven.state.administration.changeover).to.include({
        phase: ChangeoverPhase.CONFIRMED,
        isSourceStopped: true,
      });
    });

    it('keeps a loss, which the confirmation must accept', () => {
      steps([...copying, watched, finish, observe({ loss: 'lost' }), observe({ isSourceStopped: true })]);
      expect([step(confirm), expires('7')]).to.deep.equal(['lost', false]);
      steps([{ ...confirm, acceptsLoss: true }]);
      expect([driven.state.administration.changeover?.loss, expires('7')]).to.deep.equal(['lost', true]);
    });

    it('has the digest of the last release at state version 16', () => {
      const digests = [watched, fence('11')].map((action) => {
        driven.state = new KeyValueStateMachine({
          sessionParameters: defaultSessionParameters,
          initialStateVersion: 16,
        });
        steps([...copying, action, finish]);
        expect(step(observe({ loss: 'lost' }))).to.equal('not available');
        steps([confirm]);
        return driven.state.digest();
      });
      expect(digests[0]).to.deep.equal(digests[1]);
    });

    it('bounds the texts that it keeps', () => {
      const long = 'x'.repeat(20_000);
      for (const action of [{ ...watched, sourceUrls: [long] }, observe({ loss: long })])
        expect(importStepProblem({ kind: 'import', run: 'run', number: 1, action })).to.include('too long');
    });
  });

  it('waits for state version 16, and needs an id for its alarm', () => {
    driven.state = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 15,
    });
    steps(copying);
    for (const action of [fence('11'), abort(), confirm]) expect(step(action)).to.equal('not available');
    expect(importStepProblem({ kind: 'import', run: 'run', number: 1, action: fence('0') })).to.include(
      'id 0',
    );
  });
});
