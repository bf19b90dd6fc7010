import { expect } from 'chai';
import { hashText } from '../../../src/runtime/hashed-text.js';
import { valueLimitBytes } from '../../../src/state/limits.js';
import { Store } from '../../../src/state/upgrade/store.js';
import { chainedHash } from '../../support/reference-fnv.js';

const read = (store: Store, key: string) => store.get({ kind: 'get', key });
const found = (value: string) => ({ kind: 'get', value, found: true });

describe('Store', () => {
  let store: Store;

  beforeEach(() => {
    store = new Store();
  });

  it('returns the empty text and found: false for a missing key', () => {
    expect(read(store, 'k')).to.deep.equal({ kind: 'get', value: '', found: false });
    store.write({ kind: 'put', key: 'k', value: '' });
    expect(read(store, 'k')).to.deep.equal(found(''));
    expect(store.size).to.equal(1);
  });

  it('replaces a value by Put and extends it by Append, which creates a missing key', () => {
    expect(store.write({ kind: 'append', key: 'k', value: 'a' })).to.deep.equal({ kind: 'append' });
    store.write({ kind: 'append', key: 'k', value: 'bc' });
    expect(read(store, 'k')).to.deep.equal(found('abc'));
    expect(store.write({ kind: 'put', key: 'k', value: 'z' })).to.deep.equal({ kind: 'put' });
    expect(read(store, 'k')).to.deep.equal(found('z'));
  });

  it('returns the previous value for PutHash and stores the hash of both', () => {
    expect(store.write({ kind: 'put-hash', key: 'k', value: 'x' })).to.deep.equal({
      kind: 'put-hash',
      previousValue: '',
    });
    const first = chainedHash('', 'x');
    expect(read(store, 'k')).to.deep.equal(found(first));
    expect(store.write({ kind: 'put-hash', key: 'k', value: 'é' })).to.deep.equal({
      kind: 'put-hash',
      previousValue: first,
    });
    expect(read(store, 'k')).to.deep.equal(found(chainedHash(first, 'é')));
  });

  it('rejects an Append that would exceed the value limit, and changes nothing', () => {
    const almost = 'é'.repeat(valueLimitBytes / 2 - 1);
    store.write({ kind: 'put', key: 'k', value: almost });
    expect(store.write({ kind: 'append', key: 'k', value: 'abc' })).to.deep.equal({
      kind: 'refused',
      refusal: 'value-limit',
      detail: 'the value would grow to 1048577 bytes; the limit is 1048576',
    });
    expect(read(store, 'k')).to.deep.equal(found(almost));
    expect(store.write({ kind: 'append', key: 'k', value: 'ab' })).to.deep.equal({ kind: 'append' });
    expect(store.write({ kind: 'append', key: 'k', value: 'c' })).to.have.property('kind', 'refused');
    expect(read(store, 'k')).to.deep.equal(found(`${almost}ab`));
  });

  it('enforces the limit for values left by any kind of write', () => {
    store.write({ kind: 'append', key: 'k', value: 'v'.repeat(valueLimitBytes) });
    expect(store.write({ kind: 'append', key: 'k', value: 'v' })).to.have.property('kind', 'refused');
    store.write({ kind: 'put-hash', key: 'k', value: 'v' });
    const hashed = read(store, 'k');
    const space = valueLimitBytes - (hashed.kind === 'get' ? hashed.value.length : 0);
    expect(store.write({ kind: 'append', key: 'k', value: 'v'.repeat(space) })).to.have.property(
      'kind',
      'append',
    );
    expect(store.write({ kind: 'append', key: 'k', value: 'v' })).to.have.property('kind', 'refused');
    store.write({ kind: 'put', key: 'k', value: '' });
    expect(store.write({ kind: 'append', key: 'k', value: 'v' })).to.have.property('kind', 'append');
  });

  it('returns snapshots that later writes do not change', () => {
    store.write({ kind: 'put', key: 'b', value: '1' });
    store.write({ kind: 'append', key: 'a', value: '2' });
    const snapshot = store.snapshot();
    const sum = { ...store.counters.sum };
    store.write({ kind: 'append', key: 'a', value: '3' });
    store.write({ kind: 'put', key: 'c', value: '4' });
    expect(snapshot.counters).to.deep.include({ versionCount: 2, sum });
    const entries = [
      { key: hashText('a'), value: hashText('2') },
      { key: hashText('b'), value: hashText('1') },
    ];
    expect([...snapshot.chunks(10)]).to.deep.equal([{ kind: 'entries', entries }]);
  });
});
