import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { version } from '../../../../src/bootstrap/defaults.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { guide, runOnNewMachine, serving } from './new-machine.js';
import { tree } from './tree.js';

describe('the archive of a release', () => {
  let directory: TemporaryDirectory;
  beforeEach(async () => {
    directory = await temporaryDirectory();
  });
  afterEach(() => directory.remove());

  const onNewMachine = (...lines: string[]): string => runOnNewMachine(directory.path, tree, lines);

  it('installs, serves and uninstalls as docs/start/install.md describes', () => {
    const [start, ...calls] = guide('Try it');
    const output = onNewMachine(
      `cp "$tree.tar.gz" '${dirname(tree)}/SHA256SUMS' .`,
      ...guide('Install the archive'),
      ...guide("Add etcd's commands"),
      serving(start!),
      ...calls,
      // The process that was started is the replica itself, and SIGTERM ends it with code 0.
      'grep "pid $! " started; kill $!; wait $!',
      ...guide('Uninstall'),
      'test "$(find /opt /usr/local/bin -mindepth 1)" = /usr/local/bin/node',
    );
    expect(output).to.include(`\nSynod Version: ${version}\nOK\nhello\n`);
  });

  it("serves the command line of controller-runtime's envtest without PATH, and stops", () => {
    const url = 'http://127.0.0.1:41001';
    const flags = `--advertise-client-urls=${url} --listen-client-urls=${url} --listen-peer-urls=http://127.0.0.1:41002`;
    const output = onNewMachine(
      // envtest first looks for a flag in the help, which must succeed.
      'mkdir data; PATH= "$tree/etcd" --help > help',
      serving(`PATH= "$tree/etcd" ${flags} --data-dir=$PWD/data --unsafe-no-fsync=true`),
      `curl -fs ${url}/health`,
      `"$tree/etcdctl" --endpoints ${url} put key value`,
      'kill $!; wait $!',
    );
    expect(output).to.match(/"health":"true"[^]*OK\n$/);
  });

  it('has commands whose copies find /opt/synod, or say what is missing', () => {
    const output = onNewMachine(
      'cp "$tree"/{etcd,etcdutl} /usr/local/bin',
      'etcd --version 2>&1 || echo "exit $?"',
      'ln -s "$tree" /opt/synod',
      'etcd --version; etcdutl version',
    );
    expect(output).to.match(
      /^etcd: \/opt\/synod\/lib\/node\/bin\/node is missing.*\n.*\nexit 127\netcd Version/,
    );
    expect(output).to.match(/^etcdutl version/m);
  });

  it('runs in any folder, through links, and without PATH', () => {
    const output = onNewMachine(
      'mkdir "a b"; mount --bind "$tree" "a b"',
      'ln -s "a b/synod" first; ln -s first etcd; ln -s "a b/etcd" renamed',
      'PATH= ./etcd --version; ./renamed --version; cd "a b"; sh etcd --version',
    );
    expect(output.match(/^etcd Version/gm)).to.have.length(3);
  });

  it('suggests commands that work outside a clone', () => {
    const output = onNewMachine(
      serving('"$tree/etcd"'),
      '"$tree/etcdctl" snapshot save saved.db',
      '"$tree/synod" snapshot restore saved.db --data-dir restored --id 1 --peers 1=127.0.0.1:7201 2>&1',
    );
    expect(output).to.match(/^ {2}synod serve /m);
  });

  it('loads its native addons, and no library of the machine but glibc', () => {
    const script = `for (const name of ['@node-rs/crc32', 'bcrypt', 'koffi', 'lmdb']) require(name);
      process.report.getReport().sharedObjects.join('\\n')`;
    const output = execFileSync('../node/bin/node', ['-p', script], {
      cwd: `${tree}/lib/synod`,
      env: {},
      encoding: 'utf8',
    });
    for (const path of output
      .trim()
      .split('\n')
      .filter((each) => !each.startsWith(tree)))
      expect(path).to.match(/linux-vdso|ld-linux|\/lib(c|m|dl|rt|pthread)\.so/);
  });

  it('looks for no file where it or its parts were built', () => {
    onNewMachine(
      'mkdir /opt/moved; mount --bind "$tree" /opt/moved',
      'strace -f -e trace=%file -o trace /opt/moved/synod certs tls',
    );
    const trace = readFileSync(`${directory.path}/trace`, 'utf8');
    const paths = trace.match(/(?<=")\/[^"]*/g) ?? [];
    expect(paths).to.include('/opt/synod/lib/node/ssl/openssl.cnf');
    const foreign = paths.filter((path) => path.startsWith(process.cwd()) || /conda|placehold/.test(path));
    expect(foreign).to.deep.equal([]);
  });

  it('has bytecode that its Node.js accepts', () => {
    const script = `require('./nodejs/code-cache.js').compileBundle('cli/main.bundle.cjs').cachedDataRejected`;
    const output = onNewMachine('cd "$tree/lib/synod/build/src"', `"$tree/lib/node/bin/node" -p "${script}"`);
    expect(output).to.equal('false\n');
  });
});
