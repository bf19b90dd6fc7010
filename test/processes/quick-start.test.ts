import { expect } from 'chai';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { version } from '../../src/server/defaults.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { temporaryDirectory } from './temporary-directory.js';

const sockets = ['/tmp/viewservice-socket', '/tmp/pbserver-1', '/tmp/pbserver-2'];

/** The commands of the lab specification. */
const startTheSystem = `
./viewd /tmp/viewservice-socket &
./pbd /tmp/viewservice-socket /tmp/pbserver-1 &
./pbd /tmp/viewservice-socket /tmp/pbserver-2 &
`;
const testTheSystem = `
./pbc /tmp/viewservice-socket key1 value1    # Put
./pbc /tmp/viewservice-socket key1           # Get
`;

/** A shell that runs commands as they are typed. */
class Shell {
  stdout = '';
  stderr = '';
  readonly #child;

  constructor(cwd: string) {
    // A separate process group, so that the servers end with the shell.
    this.#child = spawn('bash', ['-s'], { cwd, detached: true });
    this.#child.stdout.on('data', (chunk: Buffer) => (this.stdout += chunk.toString()));
    this.#child.stderr.on('data', (chunk: Buffer) => (this.stderr += chunk.toString()));
  }

  type(commands: string): void {
    this.#child.stdin.write(commands);
  }

  async printed(pattern: RegExp): Promise<void> {
    await until(`${pattern} is printed; so far: ${this.stdout}${this.stderr}`, hangLimitMs, () => {
      return pattern.test(this.stdout) || undefined;
    });
  }

  async end(): Promise<void> {
    const closed = once(this.#child, 'close');
    process.kill(-this.#child.pid!, 'SIGKILL');
    await closed;
  }
}

describe('the quick start', () => {
  const removeSockets = () => Promise.all(sockets.map((path) => rm(path, { force: true })));
  beforeEach(removeSockets);
  afterEach(removeSockets);

  it('runs the commands of the primary/backup lab as written, in build/bin', async () => {
    const shell = new Shell('build/bin');
    try {
      shell.type(startTheSystem);
      await shell.printed(/^viewd pid \d+ unix:\/tmp\/viewservice-socket$/m);
      await shell.printed(/^server pid \d+ unix:\/tmp\/pbserver-1$/m);
      await shell.printed(/^server pid \d+ unix:\/tmp\/pbserver-2$/m);
      shell.type(testTheSystem);
      await shell.printed(/^value1$/m);
      expect(shell.stderr).not.to.match(/^synod: /m);
    } finally {
      await shell.end();
    }
  });

  it('runs ./synod from any folder', async () => {
    const { stdout } = await promisify(execFile)('../synod', ['--version'], { cwd: 'docs' });
    expect(stdout.trim()).to.equal(version);
  });

  it('builds once for commands that start together in a new checkout', async () => {
    const directory = await temporaryDirectory();
    try {
      const command = join(directory.path, 'synod');
      await copyFile('synod', command);
      // The first mkdir fails in a second build.
      const recipe = 'mkdir build && sleep 0.3 && mkdir -p build/src/cli && touch build/src/cli/main.js $@';
      await writeFile(join(directory.path, 'Makefile'), `build: build/.built\nbuild/.built:\n\t${recipe}\n`);
      const results = await Promise.allSettled([1, 2, 3].map(() => promisify(execFile)(command)));
      expect(results.filter(({ status }) => status === 'rejected')).to.deep.equal([]);
    } finally {
      await directory.remove();
    }
  });
});
