import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';

const run = async (cwd: string, program: string, ...words: string[]): Promise<string> =>
  (await promisify(execFile)(program, words, { cwd })).stdout;

/** Starts a replica of the installed package, and calls it with the installed command and the installed clerk. */
const program = `
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { Clerk, startReplica } from 'synod';
const replica = await startReplica({ id: 1, peers: [{ id: 1, address: 'unix:' + process.cwd() + '/socket' }], dataDirectory: 'data' });
const synod = (...words) => promisify(execFile)('node_modules/.bin/synod', [...words, '--endpoints', replica.address, '--timeout', '2m']);
await synod('put', 'greeting', 'hello');
const clerk = new Clerk({ endpoints: [replica.address] });
await clerk.append('greeting', ', world');
console.log((await synod('get', 'greeting')).stdout.trim());
await clerk.close();
await replica.close();
`;

describe('npm install in an empty folder', function () {
  this.timeout(600_000);
  let directory: TemporaryDirectory;
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(() => directory.remove());

  // An installation from git builds a second copy, and then installs the files that `npm pack` selects.
  it('of the last commit yields a package that serves a put and a get', async () => {
    const source = `git+${pathToFileURL('.').href.replace(/\/$/, '')}`;
    await run(directory.path, 'npm', 'install', '--prefix', '.', '--no-audit', '--prefer-offline', source);
    await writeFile(join(directory.path, 'program.mjs'), program);
    expect(await run(directory.path, process.execPath, 'program.mjs')).to.equal('hello, world\n');
  });
});
