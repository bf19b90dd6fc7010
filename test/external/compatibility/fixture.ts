import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync, gzipSync } from 'node:zlib';
import { RawClient } from '../../support/raw-client.js';

/** Has one folder for each release, and one for the current formats. */
export const fixturesDirectory = fileURLToPath(new URL('../../../../test/fixtures', import.meta.url));

export const votingEngines = ['paxos', 'omnipaxos'] as const;
export const backupFile = 'backup.synod';
export const members = [{ id: 1, address: '127.0.0.1:7101' }];

/** The last write of the session in a fixture. Sent again, it must return its recorded reply and not run. */
export const recordedWrite = { key: 'log', value: 'second;' };
export const expectedValues = { greeting: 'grüß dich', log: 'first;second;' };

/** From state version 6 on, the log has this write, which is longer than a segment. */
export const longEntry = { key: 'long', value: 'abcdefg'.repeat(20_000) };

/** Writes the values above and returns the session that wrote them. */
export async function writeValues(address: string): Promise<{ readonly clientId: number }> {
  const client = new RawClient(address);
  const callOptions = { timeoutMs: 10_000 };
  const { clientId } = await client.openSession({}, callOptions);
  const session = (sequence: number) => ({ clientId, sequence, acknowledgedThrough: sequence - 1 });
  await client.put({ key: 'greeting', value: expectedValues.greeting, session: session(1) }, callOptions);
  await client.append({ key: 'log', value: 'first;', session: session(2) }, callOptions);
  await client.append({ ...recordedWrite, session: session(3) }, callOptions);
  client.close();
  return { clientId };
}

/** Copies a directory, and converts the content of each file. */
async function copyFiles(
  from: string,
  to: string,
  convert: (path: string, content: Buffer) => [path: string, content: Buffer],
): Promise<void> {
  for (const entry of await readdir(from, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const source = join(entry.parentPath, entry.name);
    const [path, content] = convert(join(to, source.slice(from.length)), await readFile(source));
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, content);
  }
}

/** Compresses each file: segments are preallocated and mostly zero. */
export const pack = (directory: string, fixture: string): Promise<void> =>
  copyFiles(directory, fixture, (path, content) => [`${path}.gz`, gzipSync(content, { level: 9 })]);

export const unpack = (fixture: string, directory: string): Promise<void> =>
  copyFiles(fixture, directory, (path, content) => [path.replace(/\.gz$/, ''), gunzipSync(content)]);
