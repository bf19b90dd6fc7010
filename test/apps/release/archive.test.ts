import { expect } from 'chai';
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { version } from '../../../src/server/defaults.js';
import { linesIn } from '../../linux/docs/pages.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../processes/temporary-directory.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { tree } from './tree.js';

const guide = (heading: string): string[] => linesIn('docs/install.md', heading);

/** Starts a member in the background, and waits until it serves. Fails if it exits. */
const serving = (command: string): string =>
  `${command} &> started & until grep -qs '"event":"serving"' started; do kill -0 $!; sleep 0.1; done`;

describe('the archive of a release', () => {
  let directory: TemporaryDirectory;
  beforeEach(async () => {
    directory = await temporaryDirectory();
  });
  afterEach(() => directory.remove());

  /** Runs a script with its own network, processes, /opt and /usr/local/bin, where `node` fails. Returns its standard output. */
  function onNewMachine(...lines: string[]): string {
    const script = [
      'ip link set lo up',
      'for folder in /opt /usr/local/bin; do mount -t tmpfs tmpfs $folder; done',
      'ln -s /bin/false /usr/local/bin/node',
      ...lines,
    ].join('\n');
    const words = ['-rmnp', '--kill-child', '--mount-proc', 'bash', '--norc', '-ec', script];
    const { status, stdout, stderr } = spawnSync('unshare', words, {
      cwd: directory.path,
      env: {
        PATH: '/usr/local/bin:/usr/sbin:/usr/bin',
        tree,
        ETCDCTL_COMMAND_TIMEOUT: '1m',
        ETCDCTL_DIAL_TIMEOUT: '1m',
      },
      encoding: 'utf8',
      timeout: hangLimitMs,
      killSignal: 'SIGKILL',
    });
    expect(status, stdout + stderr).to.equal(0);
    return stdout;
  }

  it('installs, serves and uninstalls as docs/install.md describes', () => {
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
