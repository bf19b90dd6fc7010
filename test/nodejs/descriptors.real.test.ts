import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { whenDescriptorsAllow } from '../../src/nodejs/descriptors.js';
import { rejection } from '../support/rejection.js';

const failure = (code: string): Error => Object.assign(new Error(code), { code });

describe('descriptors', () => {
  /** @param preparation runs before the limit is read */
  function expectLimit(preparation: string): void {
    const script = `import { descriptorLimit } from ${JSON.stringify(new URL('../../src/nodejs/descriptors.js', import.meta.url))};
      ${preparation}
      console.log(descriptorLimit());`;
    const command = 'ulimit -n 321; exec "$@"';
    const node = [process.execPath, '--input-type=module', '-e', script];
    const { stdout, stderr } = spawnSync('sh', ['-c', command, 'sh', ...node], { encoding: 'utf8' });
    expect(stdout, stderr).to.equal('321\n');
  }

  it('are counted by the limit of the process', () => expectLimit(''));

  it('are counted so also without /proc, as on macOS', () =>
    expectLimit(`import fs from 'node:fs';
      import { syncBuiltinESMExports } from 'node:module';
      const { readFileSync } = fs;
      fs.readFileSync = (path, ...rest) => readFileSync(path === '/proc/self/limits' ? '/missing' : path, ...rest);
      syncBuiltinESMExports();`));

  it('are awaited if there are none', async () => {
    const failures = [failure('EMFILE'), failure('ENFILE')];
    const open = () => {
      const error = failures.shift();
      return error === undefined ? Promise.resolve('opened') : Promise.reject(error);
    };
    expect(await whenDescriptorsAllow(open)).to.equal('opened');
    expect(failures).to.deep.equal([]);
    const disk = await rejection(
      whenDescriptorsAllow(() => Promise.reject(failure('EIO'))),
      Error,
    );
    expect(disk.message).to.equal('EIO');
  });
});
