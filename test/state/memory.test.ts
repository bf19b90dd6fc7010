import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { setImmediate } from 'node:timers/promises';
import { heapBytes, Writer, type measureKeys } from './heap-writer.js';

describe('the memory of the store', () => {
  it('is at most 350 bytes for a key of 39 bytes with a value of 100', () => {
    // The result can depend on the tests that ran before in the same process, so this runs in a new one.
    const helper = JSON.stringify(new URL('heap-writer.js', import.meta.url));
    const script = `import(${helper}).then(({ measureKeys }) => console.log(JSON.stringify(measureKeys(200_000))))`;
    const output = execFileSync(process.execPath, ['--expose-gc', '--eval', script], { encoding: 'utf8' });
    const { bytesPerKey, keys } = JSON.parse(output) as ReturnType<typeof measureKeys>;
    expect(bytesPerKey).to.be.below(350);
    expect(keys).to.equal(200_000);
  });

  it('does not grow while keys are overwritten', () => {
    const writer = new Writer();
    const overwrite = () => writer.put(200_000, (index) => `key ${index % 1000}`);
    overwrite();
    const before = heapBytes();
    overwrite();
    expect(heapBytes() / before).to.be.below(1.05);
  });

  it('holds one text for all gets of a long value, and only while their results are held', async () => {
    const writer = new Writer();
    const value = '€'.repeat(250_000);
    const textBytes = 2 * value.length;
    const keys = Array.from({ length: 20 }, (_, index) => `key ${index}`);
    const get = (key: string) => writer.state.store.get({ kind: 'get', key });
    for (const key of keys) writer.write('put', key, value);
    const before = heapBytes();
    const results = Array.from({ length: 10 }, () => keys.map(get));
    expect(heapBytes() - before).to.be.below(1.5 * keys.length * textBytes);
    expect(results[9]![0]).to.deep.equal({ kind: 'get', value, found: true });
    results.length = 0;
    await setImmediate();
    expect(heapBytes() - before).to.be.below(0.25 * keys.length * textBytes);
  });

  it('shares no result between two versions of a long value', () => {
    const writer = new Writer();
    const value = 'é'.repeat(100_000);
    const get = () => writer.state.store.get({ kind: 'get', key: 'long' });
    writer.write('put', 'long', value);
    const first = get();
    writer.write('append', 'long', '!');
    expect([first, get()].map((result) => 'value' in result && result.value.at(-1))).to.deep.equal([
      'é',
      '!',
    ]);
  });
});
