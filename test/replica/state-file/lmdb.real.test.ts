import { spawnSync } from 'node:child_process';
import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { expect } from 'chai';
import { openDirectory } from '../../../src/nodejs/directory.js';
import { nodeDisk, readOnlyDisk } from '../../../src/nodejs/disk.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { ReadExpired, rowsOf, TableBatch, TableDamage } from '../../../src/runtime/table.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { Disk } from '../../../src/storage/disk.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { seed as runSeed } from '../../support/run-settings.js';
import { RandomRun } from './random-run.js';

const open = (disk: Disk, create = false) => disk.openTable!('table', { create, onDamage: () => undefined });

describe('a table', () => {
  let directory: TemporaryDirectory;
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(() => directory.remove());

  it('loads its library from a path with characters that are special in URLs', async () => {
    const script = `
      const { loadProblem } = await import(url.pathToFileURL(process.argv[1]));
      console.log(loadProblem() ?? 'loaded');`;
    for (const name of ['100%', 'a%20b', 'a#b', 'a?b']) {
      const installation = join(directory.path, name);
      await symlink(resolve('.'), installation);
      const module = join(installation, 'build/src/nodejs/lmdb/database.js');
      const flags = ['--preserve-symlinks', '--input-type=module', '--eval', script, module];
      const { stdout, stderr } = spawnSync(process.execPath, flags, { encoding: 'utf8' });
      expect(stdout + stderr, name).to.equal('loaded\n');
    }
  });

  for (const kind of ['LMDB', 'the simulator']) {
    it(`of ${kind} behaves as a sorted map, also when it is opened again`, async () => {
      const random = seededRandom(runSeed);
      const disk = kind === 'LMDB' ? nodeDisk(directory.path) : new SimulatedDisk(random);
      const anyKey = () =>
        String.fromCharCode(random.below(256)).padEnd([1, 2, 3, 1930][random.below(4)]!, '\0');
      const model = new Map<string, string>();
      let table = await open(disk, true);
      for (let round = 1; round <= 20; round += 1) {
        const batch = new TableBatch(table);
        for (let change = 0; change < 100; change += 1) {
          const bytes =
            change === 0 && round % 8 === 0 ? 10 * 2 ** 20 : [0, 1, 200, 5000, 70_000][random.below(7)];
          const key = anyKey();
          if (bytes === undefined) {
            model.delete(key);
            batch.delete(key);
          } else batch.put(key, model.set(key, ''.padEnd(bytes, random.hex(7))).get(key)!);
        }
        await table.commit(round % 2 === 0 ? batch : batch.copy());
        if (round % 7 === 0) table = await table.close().then(() => open(disk));
        const [from, to] = [anyKey(), anyKey()];
        await Promise.all([table.prefetch(from), table.prefetch(to), table.readAhead([...model.keys()])]);
        for (const key of [from, to, ...model.keys()])
          expect(table.get(key)?.toString('latin1') === model.get(key)).to.equal(true);
        for (const key of [from, to, ...model.keys()])
          expect(table.seemsToHave(key)).to.equal(model.has(key));
        const found = Array.from(
          rowsOf({ table }, from, to),
          ([key, value]) => value.toString('latin1') === model.get(key) && key,
        );
        expect(found).to.deep.equal([...model.keys()].filter((key) => key >= from && key < to).sort());
      }
      await table.close();
      expect(() => table.get('a')).to.throw(ReadExpired);
    });
  }

  it('of LMDB reuses the memory of a batch only after its commit, and detaches none', async () => {
    const table = await open(nodeDisk(directory.path), true);
    const valueOf = (name: string, row: number) => `${name} ${row} `.padEnd(100_000, name);
    const fill = (name: string, rows: number) => {
      const batch = new TableBatch(table);
      for (let row = 0; row < rows; row += 1) batch.put(`${name} ${row}`, valueOf(name, row));
      return batch;
    };
    // The last batch needs more parts than the table shares.
    const rows = { a: 80, b: 80, c: 400 };
    const first = fill('a', rows.a);
    const parts = first.parts();
    const committed = table.commit(first);
    const second = fill('b', rows.b);
    await committed;
    const third = fill('c', rows.c);
    await table.commit(second);
    await table.commit(third);
    const wrong = Object.entries(rows).flatMap(([name, count]) =>
      Array.from({ length: count }, (_, row) => row).filter(
        (row) => table.get(`${name} ${row}`)?.toString() !== valueOf(name, row),
      ),
    );
    await table.close();

    expect(wrong).to.deep.equal([]);
    expect(third.parts().map(({ buffer }) => buffer)).to.include(parts.at(-1)!.buffer);
    expect([...parts, ...third.parts()].filter(({ length }) => length === 0)).to.have.length(0);
  });

  it('of LMDB takes over the worker of a closed table, but not its file', async () => {
    const disk = nodeDisk(directory.path);
    const openNamed = (name: string, create: boolean) =>
      disk.openTable!(name, { create, onDamage: () => undefined });
    const names = ['first', 'second', 'third'];
    let started = 0;
    const count = () => (started += 1);
    for (const name of names) {
      const [table, batch] = [await openNamed(name, true), new TableBatch()];
      batch.put(name, 'value');
      await table.commit(batch);
      await table.close();
      if (name === 'first') process.on('worker', count);
    }
    process.off('worker', count);
    const keys = [];
    for (const name of names) {
      const table = await openNamed(name, false);
      keys.push(Array.from(rowsOf({ table }, 'a', 'z'), ([key]) => key));
      await table.close();
    }

    expect(keys).to.deep.equal(names.map((name) => [name]));
    expect(started).to.equal(0);
  });

  it('of LMDB closes after its worker has failed', async () => {
    const path = join(directory.path, 'table');
    const table = await open(nodeDisk(directory.path), true);
    await rm(path);
    await mkdir(path);
    expect(await table.commit(new TableBatch()).catch((error: unknown) => error)).to.be.instanceOf(Error);
    await table.close();
    expect(() => table.get('a')).to.throw(ReadExpired);
  });

  it('of LMDB lets the process exit once it is closed', () => {
    const from = (path: string) => JSON.stringify(new URL(`../../../src/${path}.js`, import.meta.url).href);
    const program = `
      import { openLmdbTable } from ${from('nodejs/lmdb/table')};
      import { TableBatch } from ${from('runtime/table')};
      process.on('worker', (worker) => worker.once('exit', () => console.log('the process waited')));
      const table = await openLmdbTable('table', { create: true, readOnly: false, onDamage() {} });
      await table.commit(new TableBatch());
      await table.close();
      console.log('closed');`;
    const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '--eval', program], {
      cwd: directory.path,
      encoding: 'utf8',
      timeout: 20_000,
    });

    expect([status, stdout]).to.deep.equal([0, 'closed\n']);
  });

  it('of LMDB holds a state under random commands', async () => {
    for (let run = 0; run < 2; run += 1)
      await new RandomRun(
        await openDirectory(join(directory.path, String(run))),
        seededRandom(runSeed + run),
      ).run(15);
  });

  const flipped = (text: string) => (file: Buffer) => {
    file[file.lastIndexOf(text) + 1]! ^= 4;
    return file;
  };
  const damages = {
    'a bit of a value': flipped('value 1500'),
    'a bit of a key': flipped('key 1500'),
    'its header': (file: Buffer) => file.fill(0, 0, 512),
    'all pages but the header': (file: Buffer) => file.subarray(0, 8192),
    'all bytes': () => Buffer.alloc(0),
  };
  for (const [name, damage] of Object.entries(damages)) {
    it(`of LMDB reports that it has lost ${name}, and does not open again`, async () => {
      const disk = nodeDisk(directory.path);
      const [table, batch] = [await open(disk, true), new TableBatch()];
      for (let number = 1000; number < 2000; number += 1) batch.put(`key ${number}`, `value ${number}`);
      await table.commit(batch);
      await table.close();
      const path = join(directory.path, 'table');
      await writeFile(path, damage(await readFile(path)));
      const read = (from: Disk) =>
        open(from).then((damaged) =>
          Promise.resolve()
            .then(() => damaged.get('key 1500'))
            .finally(() => damaged.close()),
        );
      for (const from of [readOnlyDisk(directory.path), disk])
        expect(await read(from).catch((error: unknown) => error)).to.be.instanceOf(TableDamage);
      expect(await open(disk).catch((error: unknown) => error)).to.be.instanceOf(TableDamage);
    });
  }
});
