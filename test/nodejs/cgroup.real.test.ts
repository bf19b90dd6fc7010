import { expect } from 'chai';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { cgroupLimitBytes } from '../../src/nodejs/cgroup.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';

async function limitWith(cgroup: string, mounts: string, files: Record<string, string | number>) {
  const root = await temporaryDirectory();
  const all = { 'proc/self/cgroup': cgroup, 'proc/self/mountinfo': mounts, ...files };
  for (const [path, text] of Object.entries(all)) {
    mkdirSync(dirname(join(root.path, path)), { recursive: true });
    writeFileSync(join(root.path, path), `${text}\n`);
  }
  const bytes = cgroupLimitBytes(root.path);
  await root.remove();
  return bytes;
}

const version2 = (top = '/', directory = '/cg') =>
  `30 23 0:26 ${top} ${directory} rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate`;
const version1 = (top = '/', controller = 'memory') =>
  `40 36 0:36 ${top} /cg/${controller} rw,relatime - cgroup cgroup rw,${controller}`;
const unlimited = '9223372036854771712';

describe('the memory limit of cgroups', () => {
  it('is the lowest of all levels in version 2', async () => {
    const levels = ['cg', 'cg/pods', 'cg/pods/a:b'];
    for (const lowest of levels)
      for (const name of ['memory.max', 'memory.high']) {
        const files = {
          ...Object.fromEntries(levels.map((level) => [`${level}/memory.max`, 9000])),
          'cg/pods/other/memory.max': 1000,
          [`${lowest}/${name}`]: 5000,
        };
        expect(await limitWith('0::/pods/a:b', version2(), files), `${lowest}/${name}`).to.equal(5000);
      }
  });

  it('is that of a parent in version 1, beside other controllers and an empty version 2', async () => {
    const mounts = [version1('/', 'cpu'), version1(), version2('/', '/cg/unified')].join('\n');
    const files = {
      'cg/memory/pod/app/memory.limit_in_bytes': unlimited,
      'cg/memory/pod/app/memory.stat':
        'rss 10\nhierarchical_memory_limit 5000\nhierarchical_memsw_limit 7000',
      'cg/memory/other/memory.limit_in_bytes': 1000,
    };
    expect(await limitWith('4:memory:/pod/app\n1:cpu:/other\n0::/', mounts, files)).to.equal(5000);
  });

  it('is found where only a part of the hierarchy is mounted', async () => {
    const own = { 'cg/memory/memory.limit_in_bytes': 5000 };
    expect(await limitWith('4:memory:/docker/a', version1('/docker/a'), own)).to.equal(5000);
    const escaped = version2('/a\\134x2db', '/c\\040g');
    expect(await limitWith('0::/a\\x2db/app', escaped, { 'c g/app/memory.max': 5000 })).to.equal(5000);
  });

  it('is not taken from a mount that does not contain the process', async () => {
    const files = { 'cg/memory.max': 5000 };
    expect(await limitWith('0::/pod2', version2('/pod'), files)).to.equal(Infinity);
    expect(await limitWith('0::/../other', version2(), files)).to.equal(Infinity);
  });

  it('is infinite without a limit, without cgroups, and with garbled files', async () => {
    for (const text of ['max', '', '-1', '5 kB', unlimited])
      expect(await limitWith('0::/', version2(), { 'cg/memory.max': text }), text).to.equal(Infinity);
    expect(await limitWith('garbage', 'garbage', {})).to.equal(Infinity);
    const empty = await temporaryDirectory();
    expect(cgroupLimitBytes(empty.path)).to.equal(Infinity);
    await empty.remove();
  });
});
