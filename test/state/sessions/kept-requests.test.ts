import { expect } from 'chai';
import * as fc from 'fast-check';
import { seededRandom } from '../../../src/runtime/random.js';
import { rowsOf } from '../../../src/runtime/table.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { withBatchSession } from '../../../src/state/codec/encoded-write.js';
import { encodeIssuer } from '../../../src/state/codec/issuer.js';
import {
  defaultSessionParameters,
  keptRequestLimits,
  type KeptRequestLimits,
} from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import type { Result } from '../../../src/state/operation.js';
import { covers, periodsLimit, unionOf } from '../../../src/state/sessions/forgotten-starts.js';
import { KeptRequests } from '../../../src/state/sessions/kept-requests.js';
import { RequestIndex } from '../../../src/state/sessions/request-index.js';
import { requestName } from '../../../src/state/sessions/request-name.js';
import type { RequestRecord } from '../../../src/state/sessions/request-record.js';
import { PairedStates } from '../../replica/state-file/paired-states.js';
import { named, putCommand, session, writeCommand } from '../../support/commands.js';
import { applyNext, chunksOf, digestHex, install } from '../../support/key-value-states.js';
import { seed } from '../../support/run-settings.js';

const now = Date.UTC(2030, 0);
const yearMs = 365 * 24 * 3_600_000;
const tiny: KeptRequestLimits = { ...keptRequestLimits, bytes: 4000, blockBytes: 100, leastCount: 2 };

/** Appends with request ids in the session of a replica, as for clients without one. */
class Store {
  machine: KeyValueStateMachine;
  #sequence = 0;

  constructor(
    private readonly limits = tiny,
    initialStateVersion = 18,
  ) {
    this.machine = this.#newMachine(initialStateVersion);
    this.openSession();
  }

  get kept() {
    return this.machine.requests.kept;
  }

  openSession() {
    const opened = applyNext(this.machine, { kind: 'open-session', idOffset: 0 });
    this.#clientId = opened.kind === 'session-opened' ? opened.clientId : 0;
  }

  #clientId = 0;

  /** Returns "ran", "known", or the refusal. */
  append(
    id: string,
    startMs?: number,
    owner = 0,
    sent = writeCommand(session(1, 1), 'append', id, 'x'),
  ): string {
    const { machine } = this;
    const before = machine.versions.revision;
    const { clientId, sequence } = session(this.#clientId, (this.#sequence += 1));
    const write = named({ ...sent, session: undefined } as never, requestName(id, startMs));
    const issuer = owner === 0 ? [] : [encodeIssuer({ fence: 0, user: '', owner })];
    const command = withBatchSession(Buffer.concat([...issuer, encodeCommand(write)]), {
      clientId,
      sequence,
      acknowledgedThrough: sequence - 1,
    });
    const [result] = machine.apply(machine.applied! + 1, [command]) as [Result];
    if (result.kind === 'refused') return result.refusal;
    return machine.versions.revision > before ? 'ran' : 'known';
  }

  forget(through = this.kept.next - 1, lostThroughMs?: number) {
    applyNext(this.machine, { kind: 'forget-requests', through, lostThroughMs });
  }

  reload() {
    const copy = install(this.#newMachine(18), chunksOf(this.machine));
    expect(digestHex(copy)).to.equal(digestHex(this.machine));
    this.machine = copy;
  }

  #newMachine(initialStateVersion: number) {
    return new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      keptRequestLimits: this.limits,
      initialStateVersion,
    });
  }
}

const times = <Value>(count: number, make: (index: number) => Value) =>
  Array.from({ length: count }, (_, index) => make(index));

describe('the request ids from state version 18 on', () => {
  it('let no call with a start run twice, and a replica that loads snapshots agrees', async () => {
    const steps = fc.array(
      fc.oneof(
        { weight: 20, arbitrary: fc.record({ call: fc.nat(80) }) },
        { weight: 1, arbitrary: fc.constantFrom('forget' as const, 'reload' as const) },
      ),
      { minLength: 100, maxLength: 300 },
    );
    const starts = fc.array(fc.oneof(fc.nat(1000), fc.nat(2 ** 31 - 1)), { minLength: 81, maxLength: 81 });
    let refusals = 0;
    await fc.assert(
      fc.property(steps, starts, (log, offsets) => {
        const stores = times(2, () => new Store({ ...tiny, bytes: 1500 }));
        const ran = new Set<number>();
        for (const step of log) {
          if (step === 'reload') stores[1]!.reload();
          else if (step === 'forget') for (const store of stores) store.forget();
          else {
            const { call } = step;
            const [outcome, other] = stores.map((store) =>
              store.append(`id-${call}`, now + offsets[call]!, 2 + (call % 3)),
            );
            expect(other).to.equal(outcome);
            expect(outcome).to.be.oneOf([ran.has(call) ? 'known' : 'ran', 'request-expired']);
            if (outcome === 'ran') ran.add(call);
            if (outcome === 'request-expired') refusals += 1;
          }
        }
        expect(digestHex(stores[1]!.machine)).to.equal(digestHex(stores[0]!.machine));
      }),
      { seed, numRuns: 20 },
    );
    expect(refusals).to.be.above(100);
  });

  it('stay until a replica declares them old, and the user with the largest share is refused meanwhile', () => {
    const store = new Store();
    const flood = times(200, (index) => store.append(`flood-${index}`, undefined, 7));
    const count = flood.indexOf('requests-full');
    expect(count).to.be.above(30);
    expect(new Set(flood.slice(count))).to.deep.equal(new Set(['requests-full']));
    expect(store.append('timed', now, 7)).to.equal('requests-full');
    expect(times(5, (index) => store.append(`quiet-${index}`, undefined, 8))).to.deep.equal(
      times(5, () => 'ran'),
    );
    expect(new Set(times(count, (index) => store.append(`flood-${index}`, undefined, 7)))).to.deep.equal(
      new Set(['known']),
    );

    store.forget(20);
    expect(store.append('flood-20', undefined, 7)).to.equal('known');
    expect(store.append('flood-199', undefined, 7)).to.equal('ran');
  });

  it('are not displaced by a write from state version 19 on, and leave room for calls with a start', () => {
    const store = new Store(tiny, 19);
    const [alone, timed] = [undefined, now].map((startMs) =>
      times(100, (index) => store.append(`${startMs}-${index}`, startMs)),
    );
    expect([alone![0], alone!.at(-1)]).to.deep.equal(['ran', 'requests-full']);
    expect([timed![0], timed!.at(-1)]).to.deep.equal(['ran', 'requests-full']);
    expect(store.kept.forgotten).to.deep.equal([]);
    expect(store.kept.timedThrough).to.equal(0);
  });

  it('keep the least count however old they are', () => {
    const store = new Store({ ...tiny, leastCount: 20 });
    times(40, (index) => store.append(`id-${index}`));
    store.forget();
    expect([store.append('id-20'), store.append('id-0')]).to.deep.equal(['known', 'ran']);
  });

  it('admit any number of calls with a start, within their memory', () => {
    const store = new Store();
    expect(new Set(times(500, (index) => store.append(`id-${index}`, now + index)))).to.deep.equal(
      new Set(['ran']),
    );
    expect(store.kept.bytes).to.be.at.most(tiny.bytes);
    expect(store.append('id-0', now)).to.equal('request-expired');
  });

  it('refuse no present call after calls of a clock that was a year ahead', () => {
    const store = new Store();
    times(100, (index) => store.append(`ahead-${index}`, now + yearMs + 1000 * index));
    expect(new Set(times(200, (index) => store.append(`id-${index}`, now + index)))).to.deep.equal(
      new Set(['ran']),
    );
    expect(store.append('ahead-0', now + yearMs)).to.equal('request-expired');
  });

  it('include those of state version 17, whose sequences they continue', () => {
    const store = new Store(tiny, 17);
    times(5, (index) => store.append(`id-${index}`));
    applyNext(store.machine, { kind: 'raise-version', stateVersion: 18 });
    store.reload();
    expect([store.append('id-0'), store.append('id-4')]).to.deep.equal(['known', 'known']);
    expect(Array.from(store.machine.requests.after(5), ({ id }) => id)).to.deep.equal(
      times(5, (index) => `id-${index}`),
    );
  });

  it('include those whose start an earlier release has ignored', () => {
    const store = new Store(tiny, 17);
    const put = (startMs?: number) => store.append('early', startMs, 0, putCommand(session(1, 1), 'k', 'v'));
    put();
    applyNext(store.machine, { kind: 'raise-version', stateVersion: 18 });
    store.forget(0, now + 5000);
    const whileKnown = put(now);
    times(10, (index) => store.append(`id-${index}`));
    store.forget();
    expect([whileKnown, put(now)]).to.deep.equal(['known', 'request-expired']);
  });

  it('are taken as lost by a restored cluster, for the calls that began before it', () => {
    const store = new Store();
    store.append('saved', now);
    store.machine.beginCluster();
    store.reload();
    store.openSession();
    expect([store.append('saved', now), store.append('new', now + 9000)]).to.deep.equal([
      'known',
      'request-expired',
    ]);
    store.forget(0, now + 5000);
    store.forget(0, now + yearMs);
    expect([store.append('lost', now + 5000), store.append('new', now + 9000)]).to.deep.equal([
      'request-expired',
      'ran',
    ]);
  });

  it('are written to a state file once, and deleted there', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    let sequence = 0;
    const write = (id: string) =>
      pair.apply(named(writeCommand(session(1, (sequence += 1), sequence - 1), 'append', 'k', 'x'), id));
    const rows = () => Array.from(rowsOf(pair.files.current!, 'i', 'j'), ([, value]) => value.length);
    const fill = (count: number, name: string) => {
      for (const { requests } of [pair.state, pair.memory])
        times(count, (index) => requests.keep(record(`${name}-${index}`), keptRequestLimits));
    };
    write('oldest');
    times(20, (index) => write(`early-${index}`));
    fill(70_000, 'first');
    await pair.keeper.commit();
    expect(pair.keeper.restBytes).to.be.below(1000);
    fill(10, 'second');
    write('newest');
    const { table } = pair.files.current!;
    const commit = table.commit.bind(table);
    let writtenBytes = 0;
    table.commit = (batch) => ((writtenBytes += batch.bytes), commit(batch));
    await pair.keeper.commit();
    expect(writtenBytes).to.be.within(1, 2 * keptRequestLimits.blockBytes);

    const before = rows().length;
    pair.apply({ kind: 'forget-requests', through: 70_000 });
    await pair.keeper.commit();
    expect(rows().length).to.be.below(before);
    await pair.restart();
    expect(digestHex(pair.state)).to.equal(digestHex(pair.memory));
    expect(['oldest', 'second-9', 'newest'].map((id) => pair.state.requests.kept.find(id)?.id)).to.deep.equal(
      [undefined, 'second-9', 'newest'],
    );
  });
});

const record = (id: string, more: Partial<RequestRecord> = {}): RequestRecord => ({
  id,
  startMs: undefined,
  owner: 0,
  key: '',
  writeHash: { first: -5, second: 2 ** 31 - 1 },
  result: { kind: 'stored', outcome: { revision: 2 ** 45, changes: 1, succeeded: [true] } },
  ...more,
});

describe('KeptRequests', () => {
  it('returns each kind of record as it was added', () => {
    const kept = new KeptRequests();
    const records = [
      record('a', { startMs: now, owner: 2 ** 47, key: 'k\xff' }),
      record('b', { key: undefined, result: { kind: 'put' } }),
      record('c', { key: 'c', result: { kind: 'append' } }),
      record('d', { result: { kind: 'put-hash', previousValue: 'é€' } }),
      record('e', { result: { kind: 'stored', outcome: 'lease-not-found' } }),
      record('f', {
        result: { kind: 'stored', outcome: { revision: 0, changes: 0, succeeded: [false, true] } },
      }),
      record('g', { result: { kind: 'refused', refusal: 'no-space', detail: 'full' } }),
    ];
    for (const each of records) kept.add(each, tiny);
    expect(records.map(({ id }) => kept.find(id))).to.deep.equal(records);
    expect([...kept.after(4)]).to.deep.equal(records.map((each, index) => [each, index + 1]).slice(4));
  });

  it('has room for a minute of 10,000 UUIDs a second from one user, with the keys of a cluster with shards', () => {
    const kept = new KeptRequests();
    const sample = record('0'.repeat(36), { startMs: now, owner: 2 ** 47, key: 'k'.repeat(40) });
    kept.add(sample, keptRequestLimits);
    expect(kept.bytes * 10_000 * 63).to.be.below(0.75 * keptRequestLimits.bytes);
  });
});

describe('RequestIndex', () => {
  it('finds exactly the present ids while it grows and shrinks, and while its sequences pass 2^32', () => {
    const index = new RequestIndex();
    index.next = 2 ** 32 - 700;
    const random = seededRandom(seed);
    const first = index.next;
    const find = (sequence: number) =>
      index.find(`id-${sequence}`, (found) => (found === sequence ? found : undefined));
    for (let round = 0; round < 30; round += 1) {
      times(random.below(round % 10 === 0 ? 1500 : 50), () => index.add(`id-${index.next}`));
      index.dropOldest(random.below(index.size + 1));
      const found = times(index.next - first + 1, (offset) => find(first + offset)).filter(
        (each) => each !== undefined,
      );
      expect(found).to.deep.equal(times(index.size, (offset) => index.next - index.size + offset));
    }
  });
});

describe('the periods of forgotten calls', () => {
  it('are few and ordered, and cover everything that was added', async () => {
    const periods = fc.array(
      fc.tuple(fc.nat(1000), fc.nat(20)).map(([fromMs, ms]) => ({ fromMs, throughMs: fromMs + ms })),
    );
    await fc.assert(
      fc.property(periods, periods, (one, other) => {
        const union = unionOf(unionOf([], one), other);
        expect(union.length).to.be.at.most(periodsLimit);
        for (const { fromMs, throughMs } of [...one, ...other])
          for (let timeMs = fromMs; timeMs <= throughMs; timeMs += 1)
            expect(covers(union, timeMs)).to.equal(true);
        for (const [at, { fromMs }] of union.entries())
          expect(fromMs).to.be.above(union[at - 1]?.throughMs ?? -1);
        expect(unionOf([], union)).to.deep.equal(union);
      }),
      { seed },
    );
  });
});
