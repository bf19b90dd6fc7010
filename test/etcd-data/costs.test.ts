import { expect } from 'chai';
import { EtcdDatabase } from '../../src/etcd-data/database.js';
import { etcdFile } from '../../src/etcd-data/export.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SimulatedDisk } from '../../src/sim/disk/disk.js';
import { sections } from '../../src/state/mvcc/disk/layout.js';
import { instantClock, PairedStates } from '../replica/state-file/paired-states.js';
import { putting, transaction } from '../state/driven-state.js';

const keyCount = 400;
const valueBytes = 4096;

describe("the cost of a backup in etcd's format", () => {
  const readRows: string[] = [];
  const loadedRows = new Set<string>();
  let file: Buffer;

  before(async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    for (let number = 0; number < keyCount; number += 1) {
      pair.run(transaction(putting(`key ${(7 * number) % keyCount}`, 'x'.repeat(valueBytes))));
      if (number === 0) await pair.keeper.commit();
    }
    await pair.keeper.commit();
    const { table } = pair.files.current!;
    const get = table.get.bind(table);
    table.get = (key) => {
      if (key.startsWith(sections.values)) readRows.push(key);
      return get(key);
    };
    table.readAhead = (keys) => {
      for (const key of keys) if (!readRows.includes(key)) loadedRows.add(key);
      return Promise.resolve();
    };
    Object.defineProperty(table, 'isCold', { value: true });
    const parts: Uint8Array[] = [];
    for await (const { bytes } of etcdFile(pair.state.snapshot().view, instantClock)) parts.push(bytes);
    file = Buffer.concat(parts);
  });

  it('is one read of each value, in the order of the state file', () => {
    expect(readRows.length).to.equal(keyCount);
    expect(readRows).to.deep.equal(readRows.toSorted());
  });

  it('falls on another thread if the state file is outside the page cache', () => {
    expect(readRows.filter((key) => !loadedRows.has(key)).length).to.be.below(128);
  });

  it('is little more space than the values take', () => {
    expect(file.length).to.be.below(1.15 * keyCount * valueBytes);
  });

  it('is a few large reads for its restore', async () => {
    let readCount = 0;
    const read = (offset: number, length: number) => {
      readCount += 1;
      return Promise.resolve(file.subarray(offset, offset + length));
    };
    const database = await EtcdDatabase.open({ bytes: file.length, read }, false);
    const keys = new Set<string>();
    for await (const { key } of database.changes()) keys.add(key);
    expect(keys.size).to.equal(keyCount);
    expect(readCount).to.be.below(20);
  });
});
