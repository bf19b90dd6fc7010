import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { symlink } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { version } from '../../../src/bootstrap/defaults.js';
import { TestProcess } from '../../support/process.js';
import { temporaryDirectory } from './temporary-directory.js';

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
  it('runs the commands of the primary/backup lab in build/bin', async () => {
    // Another run of the tests must not meet the same sockets.
    const directory = await temporaryDirectory();
    const relocated = (text: string) => text.replaceAll('/tmp/', `${directory.path}/`);
    const shell = new TestProcess(['bash', '-s'], process.env, { directory: 'build/bin', ownGroup: true });
    try {
      shell.write(relocated(startTheSystem));
      await shell.printed('stdout', /^viewd pid \d+ unix:\/.+\/viewservice-socket$/m);
      await shell.printed('stdout', /^server pid \d+ unix:\/.+\/pbserver-1$/m);
      await shell.printed('stdout', /^server pid \d+ unix:\/.+\/pbserver-2$/m);
      shell.write(relocated(testTheSystem));
      await shell.printed('stdout', /^value1$/m);
      expect(shell.stderr).not.to.match(/^synod: /m);
    } finally {
      shell.killGroup('SIGKILL');
      await shell.exited;
      await directory.remove();
    }
  });

  it('runs ./synod from any folder', async () => {
    const { stdout } = await promisify(execFile)('../synod', ['--version'], { cwd: 'docs' });
    expect(stdout.trim()).to.equal(version);
  });

  it('runs ./synod through a link, and with CDPATH set', async () => {
    const directory = await temporaryDirectory();
    try {
      await symlink(resolve('synod'), join(directory.path, 'link'));
      const env = { PATH: process.env['PATH'], CDPATH: dirname(resolve('.')), FORCE_COLOR: '1' };
      for (const command of [join(directory.path, 'link'), `${basename(resolve('.'))}/synod`]) {
        const { stdout } = await promisify(execFile)(command, ['--version'], { cwd: '..', env });
        expect(stdout.trim()).to.equal(version);
      }
    } finally {
      await directory.remove();
    }
  });
});
