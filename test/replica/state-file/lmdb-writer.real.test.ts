import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { openLmdbTable } from '../../../src/nodejs/lmdb/table.js';
import { partLimitBytes, rowsOf, TableBatch, type Table } from '../../../src/runtime/table.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { isExhaustive } from '../../support/run-settings.js';

const noise = createHash('shake256', { outputLength: 2 * partLimitBytes })
  .update('noise')
  .digest();

interface Change {
  readonly key: readonly [start: string, length: number];
  /** A place in `noise`, so that a counterexample is short. Null deletes the row. */
  readonly value: readonly [offset: number, length: number] | null;
}

interface Step {
  /** `reopen` drops its batch, and offers the worker and its memory to the other table. */
  readonly action: 'commit' | 'commit a copy' | 'reopen';
  readonly changes: readonly Change[];
}

const around = (bytes: number): fc.Arbitrary<number> => fc.integer({ min: bytes - 16, max: bytes + 2 });
/** The sizes at which the checksum, the view of a read, the buffer of the library and the part of a batch change. */
const valueBytes = fc.oneof(
  fc.nat(2),
  ...[128, 2048, 65_536, partLimitBytes / 2, partLimitBytes].map(around),
);
const change: fc.Arbitrary<Change> = fc.record({
  key: fc.tuple(fc.constantFrom('\x01', 'a', '\x80', '\xfe\xff'), fc.constantFrom(1, 3, 70, 1977)),
  value: fc.option(fc.tuple(fc.nat(1000), valueBytes)),
});
const step: fc.Arbitrary<Step> = fc.record({
  action: fc.constantFrom('commit', 'commit', 'commit', 'commit a copy', 'reopen'),
  changes: fc.array(change, { maxLength: 20, size: 'max' }),
});

const summaryOf = (key: string, value: Buffer | undefined): string =>
  `${key.charCodeAt(0)}/${key.length}/${crc32(key)}: ${value?.length} bytes, CRC ${value && crc32(value)}`;

const contentOf = (table: Table): string[] =>
  Array.from(rowsOf({ table }, '\x01', '\xff'), ([key, value]) => summaryOf(key, value));

/** Commits a batch, and checks that reads see all of it or nothing meanwhile. */
async function commit(table: Table, batch: TableBatch, rows: ReadonlyMap<string, Buffer>): Promise<void> {
  const keys = [...rows.keys()].sort();
  const [before, after] = [contentOf(table), keys.map((key) => summaryOf(key, rows.get(key)))];
  const [, during] = await Promise.all([table.commit(batch), sleep(2).then(() => contentOf(table))]);
  expect(contentOf(table)).to.deep.equal(after);
  expect(keys.map((key) => summaryOf(key, table.get(key)))).to.deep.equal(after);
  expect(during).to.be.deep.oneOf([before, after]);
}

/** Fills each batch while the one before it is being committed. */
async function run(path: string, steps: readonly Step[]): Promise<void> {
  const open = (create: boolean): Promise<Table> =>
    openLmdbTable(path, { create, readOnly: false, onDamage: () => undefined });
  let table = await open(true);
  let rows = new Map<string, Buffer>();
  let committed = Promise.resolve();
  try {
    for (const { action, changes } of steps) {
      const [batch, next] = [new TableBatch(action === 'commit a copy' ? undefined : table), new Map(rows)];
      for (const {
        key: [start, length],
        value,
      } of changes) {
        const key = start.padEnd(length, '\0');
        if (value === null) {
          batch.delete(key);
          next.delete(key);
        } else {
          const bytes = noise.subarray(value[0], value[0] + value[1]);
          batch.put(key, bytes);
          next.set(key, bytes);
        }
      }
      await committed;
      if (action === 'reopen') table = await table.close().then(() => open(false));
      else committed = commit(table, batch, (rows = next));
    }
    await committed;
  } finally {
    await table.close();
  }
}

describe('the workers of LMDB', () => {
  it('do not reuse the memory of another table, whose batch they have mirrored', async () => {
    const directory = await temporaryDirectory();
    const open = (name: string) =>
      openLmdbTable(join(directory.path, name), { create: true, readOnly: false, onDamage: () => undefined });
    const [table, mirror] = [await open('table'), await open('mirror')];
    const rows = new Map(['a', 'b', 'c', 'd'].map((key) => [key, Buffer.alloc(700_000, key)]));
    const batch = new TableBatch(table);
    for (const [key, value] of rows) batch.put(key, value);
    try {
      await commit(mirror, batch, rows);
      mirror.takePart!()!.fill(1, 100);
      await commit(table, batch, rows);
    } finally {
      await Promise.all([table.close(), mirror.close()]);
      await directory.remove();
    }
  });

  it('store what a map stores, while two tables commit and reopen at the same time', async () => {
    const steps = fc.array(step, { minLength: 4, maxLength: 8 });
    const property = fc.property(fc.tuple(steps, steps), async (tables) => {
      const directory = await temporaryDirectory();
      const runs = tables.map((each, index) => run(join(directory.path, String(index)), each));
      await Promise.allSettled(runs);
      await directory.remove();
      await Promise.all(runs);
    });
    // Shrinking would write gigabytes.
    await fc.assert(property, { numRuns: isExhaustive ? 20 : 4, endOnFailure: true });
  });
});
