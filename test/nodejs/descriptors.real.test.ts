import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { whenDescriptorsAllow } from '../../src/nodejs/descriptors.js';
import { rejection } from '../support/rejection.js';

const failure = (code: string): Error => Object.assign(new Error(code), { code });

describe('descriptors', () => {
  it('are counted by the limit of the process', () => {
    const script = `import { descriptorLimit } from '${new URL('../../src/nodejs/descriptors.js', import.meta.url).href}';
      console.log(descriptorLimit());`;
    const command = 'ulimit -n 321; exec "$@"';
    const node = [process.execPath, '--input-type=module', '-e', script];
    const { stdout, stderr } = spawnSync('sh', ['-c', command, 'sh', ...node], { encoding: 'utf8' });
    expect(stdout, stderr).to.equal('321\n');
  });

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
