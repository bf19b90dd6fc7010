import { expect } from 'chai';
import { Readable } from 'node:stream';
import { savedStates } from '../../src/backup/key-states.js';
import { explained } from '../../src/backup/restore/errors.js';
import type { SavedFile } from '../../src/backup/restore/reader.js';

describe('the keys of a backup', () => {
  it('name the temporary directory, and not the backup, if they cannot be sorted there', async () => {
    const change = { key: 'a', value: 'x'.repeat(9_000_000), createRevision: 2, modRevision: 2, version: 1 };
    const file = {
      readChanges: (use) => explained('backup.db', () => use(Readable.from([change]))),
    } as SavedFile;
    const states = savedStates(file, (each) => each, new AbortController().signal, '/dev/null/scratch');
    const failure = await states.next().catch(String);
    expect(failure).to.include('temporary files in /dev/null/scratch').and.not.to.include('backup.db');
  });
});
