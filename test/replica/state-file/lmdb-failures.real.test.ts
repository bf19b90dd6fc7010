import { closeSync, constants, openSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect } from 'chai';
import type * as Lmdb from 'lmdb';
import { nodeDisk } from '../../../src/nodejs/disk.js';
import { rowsOf, TableBatch, type Table } from '../../../src/runtime/table.js';
import { NoSpaceError } from '../../../src/storage/disk.js';
import { StorageFailure } from '../../../src/storage/errors.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';

const keys = Array.from({ length: 1000 }, (_, number) => `key ${1000 + number}`);

function batchOf(value: string) {
  const batch = new TableBatch();
  for (const key of keys) batch.put(key, value);
  return batch;
}

const valuesOf = (table: Table) => Array.from(rowsOf({ table }, 'a', 'z'), ([, value]) => String(value));
const all = (value: string) => keys.map(() => value);

/** LMDB writes its meta pages through a descriptor of their own. This puts /dev/full in its place, where writes fail with ENOSPC. */
function failMetaWrites(path: string) {
  const isForMeta = (descriptor: string) => {
    try {
      const flags = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8'))![1]!;
      return readlinkSync(`/proc/self/fd/${descriptor}`) === path && parseInt(flags, 8) & constants.O_DSYNC;
    } catch {
      // The listing includes its own descriptor, which is closed by now.
      return false;
    }
  };
  const meta = Number(readdirSync('/proc/self/fd').find(isForMeta));
  closeSync(meta);
  const opened = [];
  do opened.push(openSync('/dev/full', 'w'));
  while (opened.at(-1)! < meta);
  expect(opened.pop()).to.equal(meta);
  for (const descriptor of opened) closeSync(descriptor);
}

describe('a table of LMDB on a system that fails', () => {
  let directory: TemporaryDirectory;
  let path: string;
  let table: Table;
  let damages: unknown[];
  let failures: unknown[];
  const open = (create: boolean) =>
    nodeDisk(directory.path).openTable!('table', {
      create,
      onDamage: (error) => damages.push(error),
      onFailure: (error) => failures.push(error),
    });

  beforeEach(async () => {
    directory = await temporaryDirectory();
    path = join(directory.path, 'table');
    [damages, failures] = [[], []];
    table = await open(true);
    await table.commit(batchOf('old'));
  });
  afterEach(async () => {
    await table.close();
    await directory.remove();
  });

  it('stays readable while a meta page does not fit on the disk, and commits afterwards', async () => {
    for (const [before, next] of [
      ['old', 'new'],
      ['new', 'newer'],
    ] as const) {
      failMetaWrites(path);
      let error: unknown;
      void table.commit(batchOf(next)).then(
        () => (error = 'committed'),
        (cause: unknown) => (error = cause),
      );
      while (error === undefined) {
        await new Promise((resolve) => setImmediate(resolve));
        void table.prefetch(keys[0]!);
        expect([valuesOf(table), table.get('missing')]).to.deep.equal([all(before), undefined]);
      }
      expect(error).to.be.instanceOf(NoSpaceError);
      await table.commit(batchOf(next));
      expect(valuesOf(table)).to.deep.equal(all(next));
    }
    await table.close();
    table = await open(false);
    expect([valuesOf(table), damages, failures]).to.deep.equal([all('newer'), [], []]);
  });

  it('reports a read that the library refuses as a failure, and neither as damage nor as an empty range', async () => {
    expect(valuesOf(table)).to.deep.equal(all('old'));
    // All handles of a process share one environment, which refuses new transactions after this commit.
    const lmdb = createRequire(import.meta.url)('lmdb') as typeof Lmdb;
    const other = lmdb.open({ path, noSubdir: true, overlappingSync: false });
    failMetaWrites(path);
    expect(() => other.transactionSync(() => other.putSync('other', ''))).to.throw('No space');
    await other.close();
    // The library ends the read transaction of the table in a timer.
    await new Promise((resolve) => setTimeout(resolve, 1));

    expect(() => valuesOf(table)).to.throw(StorageFailure);
    expect(() => table.get(keys[0]!)).to.throw(StorageFailure);
    expect(() => table.seemsToHave(keys[0]!)).to.throw(StorageFailure);
    expect([damages.length, failures.length]).to.deep.equal([0, 3]);
    await table.close();
    table = await open(false);
    expect(valuesOf(table)).to.deep.equal(all('old'));
  });

  it('has one map of about the size of its file, also after it has grown', async () => {
    const mapSizes = () =>
      readFileSync('/proc/self/maps', 'utf8')
        .split('\n')
        .filter((line) => line.endsWith(path))
        .map((line) => parseInt(line.split('-')[1]!, 16) - parseInt(line, 16));
    const [first] = mapSizes();
    expect(first).to.be.below(2 ** 27);
    const value = Buffer.alloc(2 ** 20, 'x');
    for (let round = 0; table.fileBytes <= first!; round += 1) {
      const batch = new TableBatch(table);
      for (let row = 0; row < 8; row += 1) batch.put(`~ ${round} ${row}`, value);
      await table.commit(batch);
      expect(table.get(`~ ${round} 7`)?.equals(value)).to.equal(true);
    }
    expect([mapSizes().length, valuesOf(table)]).to.deep.equal([1, all('old')]);
  });
});
