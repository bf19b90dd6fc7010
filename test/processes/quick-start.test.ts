import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { copyFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { version } from '../../src/server/defaults.js';
import { TestProcess } from '../support/process.js';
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

describe('the quick start', () => {
  const removeSockets = () => Promise.all(sockets.map((path) => rm(path, { force: true })));
  beforeEach(removeSockets);
  afterEach(removeSockets);

  it('runs the commands of the primary/backup lab as written, in build/bin', async () => {
    const shell = new TestProcess(['bash', '-s'], process.env, { directory: 'build/bin', ownGroup: true });
    try {
      shell.write(startTheSystem);
      await shell.printed('stdout', /^viewd pid \d+ unix:\/tmp\/viewservice-socket$/m);
      await shell.printed('stdout', /^server pid \d+ unix:\/tmp\/pbserver-1$/m);
      await shell.printed('stdout', /^server pid \d+ unix:\/tmp\/pbserver-2$/m);
      shell.write(testTheSystem);
      await shell.printed('stdout', /^value1$/m);
      expect(shell.stderr).not.to.match(/^synod: /m);
    } finally {
      shell.killGroup('SIGKILL');
      await shell.exited;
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
