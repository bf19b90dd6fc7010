import { expect } from 'chai';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { ReadExpired, ReadRepeatable } from '../../../src/runtime/table.js';
import { emptyStore, type VersionedStore } from '../../../src/state/mvcc/store.js';
import { hashBytes, type Version } from '../../../src/state/mvcc/version.js';
import { WaitingResponses } from '../../../src/state/reads/waiting-responses.js';
import { FakeClock } from '../../support/fake-clock.js';

const valueBytes = 100_000;

describe('WaitingResponses', () => {
  let store: VersionedStore;
  let clock: FakeClock;
  let pool: WaitingResponses;
  let dropped: string[];
  beforeEach(() => {
    store = emptyStore({ historyBytes: 1024, chunkBytes: 256 });
    clock = new FakeClock();
    pool = new WaitingResponses(2.5 * valueBytes, clock, { versions: store });
    dropped = [];
  });

  function write(key: string): Version {
    store.put(hashBytes(key), hashBytes('v'.repeat(valueBytes)));
    store.commit();
    return store.get(key)!;
  }
  const wait = (name: string, ...versions: Version[]) =>
    pool.add({ versions }, () => dropped.push(name), undefined);
  function replaceAndCheck(...keys: string[]): void {
    for (const key of [...keys, 'other', 'other', 'other']) write(key);
    clock.advance(100);
  }
  const keys = ['a', 'b', 'c', 'd', 'e'];

  it('counts values only once the store has let them go, and then drops the responses that have stalled longest', () => {
    const holds = keys.map((key) => wait(key, write(key)));
    replaceAndCheck();
    expect(dropped).to.deep.equal([]);
    holds[0]!.onProgress();
    replaceAndCheck(...keys);
    expect(dropped).to.have.members(['b', 'c']);
  });

  it('counts a replaced value once, however many responses share it', () => {
    const version = write('a');
    for (let count = 0; count < 100; count += 1) wait('a', version);
    replaceAndCheck('a');
    expect(dropped).to.deep.equal([]);
  });

  it('lets the largest response exceed the limit beside smaller ones', () => {
    wait('list', ...keys.map(write));
    wait('get', write('f'));
    replaceAndCheck(...keys, 'f');
    expect(dropped).to.deep.equal([]);
  });

  it('limits copies at once, and fails a dropped response when it is encoded', () => {
    const encoders = keys.map((key) =>
      pool.later(() => key, { versions: [], copiedBytes: valueBytes }, undefined),
    );
    expect(encoders[0]).to.throw(ReadExpired);
    expect(encoders[4]!()).to.equal('e');
  });

  it('drops reads that can be repeated before older responses that cannot', () => {
    const contents = { versions: [], copiedBytes: valueBytes };
    const write = pool.later(() => 'write', contents, undefined);
    const reads = keys.map((key) => pool.later(() => key, { ...contents, isRepeatable: true }, undefined));
    expect(write()).to.equal('write');
    expect(reads[0]).to.throw(ReadRepeatable);
  });

  it('lets neither a write nor a read that has begun be repeated', () => {
    const contents = { versions: [], copiedBytes: valueBytes };
    const write = pool.later(() => 'write', contents, undefined);
    const read = pool.sending([1, 2], { ...contents, isRepeatable: true }, undefined)[Symbol.iterator]();
    read.next();
    for (const key of keys) pool.later(() => key, contents, undefined);
    for (const send of [write, () => read.next()])
      expect(send).to.throw(ReadExpired).and.not.be.instanceOf(ReadRepeatable);
  });

  it('does not drop a response whose last part is being sent', () => {
    const contents = { versions: [], copiedBytes: valueBytes };
    const parts = pool.sending([1], contents, undefined, () => true)[Symbol.iterator]();
    expect(parts.next().value).to.equal(1);
    for (const key of keys) pool.later(() => key, contents, undefined);
    expect(parts.next().done).to.equal(true);
  });

  it('forgets responses that are sent or cancelled', () => {
    const contents = { versions: [], copiedBytes: valueBytes };
    const oldest = pool.later(() => 'kept', contents, undefined);
    for (let count = 0; count < 5; count += 1) {
      pool.later(() => 1, contents, undefined)();
      expect([...pool.sending([1, 2], contents, undefined)]).to.deep.equal([1, 2]);
      const call = new Cancellation();
      pool.later(() => 1, contents, call);
      call.abort();
    }
    expect(oldest()).to.equal('kept');
  });
});
