import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { hangLimitMs } from '../../support/run-settings.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const machines = { x64: 62, ppc64: 21 };

/** Returns an ELF file with three sections: the empty one, the names of the libraries, and the entries that refer to these. */
function program(libraries: readonly string[], machine = machines.x64): Buffer {
  const offsets = { sectionHeaders: 64, names: 256, entries: 512 };
  const file = Buffer.alloc(1024);
  file.write('\x7fELF\x02\x01');
  file.writeUInt16LE(machine, 18);
  file.writeUInt32LE(offsets.sectionHeaders, 40);
  file.writeUInt16LE(64, 58);
  file.writeUInt16LE(3, 60);
  const sections = [
    { header: 128, type: 3, start: offsets.names, link: 0 },
    { header: 192, type: 6, start: offsets.entries, link: 1 },
  ];
  for (const { header, type, start, link } of sections) {
    file.writeUInt32LE(type, header + 4);
    file.writeUInt32LE(start, header + 24);
    file.writeUInt32LE(256, header + 32);
    file.writeUInt32LE(link, header + 40);
  }
  for (const [index, name] of libraries.entries()) {
    const nameOffset = 1 + index * 32;
    file.write(name, offsets.names + nameOffset);
    file.writeUInt32LE(1, offsets.entries + index * 16);
    file.writeUInt32LE(nameOffset, offsets.entries + index * 16 + 8);
  }
  return file;
}

describe('NODE_DIR of make release', () => {
  const good = program(['libatomic.so.1', 'libstdc++.so.6', 'libc.so.6']);
  let directory: TemporaryDirectory;

  function write(path: string, content: string | Buffer): void {
    mkdirSync(dirname(join(directory.path, path)), { recursive: true });
    writeFileSync(join(directory.path, path), content);
  }

  function writeVersion(major: number, minor: number): void {
    const parts = Object.entries({ MAJOR: major, MINOR: minor, PATCH: 0 });
    const lines = parts.map(([part, number]) => `#define NODE_${part}_VERSION ${number}\n`);
    write('a node/include/node/node_version.h', lines.join(''));
  }

  /** Expects a failure with one line of output, which leaves the last archive. Returns that line. */
  function refusalOf(nodeDir = 'a node'): string {
    const { status, stderr } = spawnSync(process.execPath, [resolve('release/archive.js'), nodeDir], {
      cwd: directory.path,
      env: { HOME: directory.path },
      encoding: 'utf8',
      timeout: hangLimitMs,
    });
    expect(readdirSync(join(directory.path, 'build/release'))).to.deep.equal(['synod-last.tar.gz']);
    expect(stderr).to.match(/^.*\.\n$/);
    expect(status).to.equal(1);
    return stderr;
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    write('package.json', JSON.stringify({ version: '1.0.0', engines: { node: '>=26' } }));
    write('build/release/synod-last.tar.gz', '');
    write('a node/bin/node', good);
    write('a node/LICENSE', '');
    writeVersion(26, 0);
  });
  afterEach(() => directory.remove());

  it('must exist', () => {
    expect(refusalOf('missing')).to.include('missing does not exist');
  });

  it('must be unpacked, and may begin with a tilde', () => {
    write('node.tar.xz', '');
    expect(refusalOf('~/node.tar.xz')).to.include(`${directory.path}/node.tar.xz is not a folder`);
  });

  for (const path of ['bin/node', 'include/node/node_version.h', 'LICENSE'])
    it(`must have ${path}`, () => {
      rmSync(join(directory.path, 'a node', path));
      expect(refusalOf()).to.include(`a node has no ${path}`);
    });

  const programs: [name: string, content: Buffer, problem: string][] = [
    ['a build for macOS', Buffer.from('cffaedfe0c000001', 'hex'), 'is not for Linux'],
    ['a build for POWER', program(['libc.so.6'], machines.ppc64), 'is for another processor'],
    ['a build for musl', program(['libstdc++.so.6', 'libc.musl-x86_64.so.1']), 'is not for glibc'],
    ["Debian's build", program(['libnode.so.115', 'libc.so.6']), 'needs the shared library libnode.so.115'],
    ['a truncated program', good.subarray(0, 100), 'has a damaged bin/node'],
  ];
  for (const [name, content, problem] of programs)
    it(`must not have ${name}`, () => {
      write('a node/bin/node', content);
      expect(refusalOf()).to.include(`a node ${problem}`);
    });

  for (const [major, minor] of [
    [20, 19],
    [25, 9],
  ] as const)
    it(`must not have version ${major}.${minor}`, () => {
      writeVersion(major, minor);
      expect(refusalOf())
        .to.match(/^Synod needs Node.js /)
        .and.include(`a node has ${major}.${minor}.0`);
    });
});
