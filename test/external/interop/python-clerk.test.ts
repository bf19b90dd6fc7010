import { expect } from 'chai';
import { cp, mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { forClient, forLoopback, TestAuthority } from '../../support/certificates.js';
import { etcdMembers, runProgram, type Product } from '../../support/etcd-members.js';
import { hangLimitText } from '../../support/run-client.js';

const source = 'clients/python';
const build = resolve('build/clients/python');
const python = join(build, 'venv/bin/python');
const password = 'a password';

/** Runs pytest, whose report is on standard output. */
async function pytest(selection: readonly string[], variables: Record<string, string> = {}): Promise<void> {
  const env = { ...process.env, PYTHONPYCACHEPREFIX: join(build, 'bytecode'), ...variables };
  const report = await runProgram([python, '-m', 'pytest', '--quiet', ...selection], env).catch(
    (error: unknown) => {
      throw error instanceof Error && 'stdout' in error
        ? new Error(`${error.message}\n${String(error.stdout)}`)
        : error;
    },
  );
  expect(report).to.match(/^\d+ passed in /m);
}

/** Returns a token of the user root. */
async function enableAuthentication(address: string): Promise<unknown> {
  const etcdctl = [
    'build/interop/etcd/etcdctl',
    `--endpoints=${address}`,
    `--command-timeout=${hangLimitText}`,
  ];
  await runProgram([...etcdctl, 'user', 'add', `root:${password}`]);
  await runProgram([...etcdctl, 'auth', 'enable']);
  const body = JSON.stringify({ name: 'root', password });
  const login = await fetch(`http://${address}/v3/auth/authenticate`, { method: 'POST', body });
  return /"token":"([^"]+)"/.exec(await login.text())?.[1];
}

describe('the Python client', () => {
  let directory: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-python-'));
  });
  after(() => rm(directory, { recursive: true }));

  async function testApi(product: Product): Promise<void> {
    const authority = new TestAuthority();
    const server = authority.issue('server', { ...forLoopback, usages: ['server', 'client'] }).identity;
    const flags = [
      `--cert-file=${server.cert}`,
      `--key-file=${server.key}`,
      '--bcrypt-cost=4',
      `--trusted-ca-file=${authority.ca}`,
      '--client-cert-auth',
    ];
    const members = await etcdMembers(product, join(directory, product), 3, flags, { hasTls: true });
    try {
      await members.start();
      const token = await enableAuthentication(members.address);
      // The tests stop the first member. A write that etcd forwards to a stopped leader has an unknown outcome.
      const followerFirst = (await members.leader()) === 0 ? [1, 0, 2] : [0, 1, 2];
      const cluster = {
        product,
        password,
        token,
        ca: authority.ca,
        ...authority.issue('root', forClient).identity,
        endpoints: followerFirst.map((index) => members.addresses[index]),
        pids: followerFirst.map((index) => members.daemons[index]?.pid),
        tlsEndpoints: members.tlsAddresses,
      };
      await pytest([`${source}/tests/test_cluster.py`], { SYNOD_TEST_CLUSTER: JSON.stringify(cluster) });
    } finally {
      await members.stop('SIGKILL');
      await authority.remove();
    }
  }

  /** Returns the Python of a new environment with the package. */
  async function install(name: string, requirement: string): Promise<string> {
    const installed = join(directory, name, 'bin/python');
    await runProgram([python, '-m', 'venv', '--without-pip', join(directory, name)]);
    const pip = [python, '-m', 'pip', '--python', installed, '--disable-pip-version-check'];
    await runProgram([...pip, 'install', '--quiet', '--no-compile', requirement]);
    const files = await runProgram([...pip, 'show', '--files', 'synod-client']);
    expect(files).to.include('synod_client/py.typed').and.include('licenses/LICENSE');
    return installed;
  }

  it('follows its rules against scripted servers, and serves its API on Synod and on etcd', async () => {
    // These runs mostly wait, so they take place side by side.
    const runs = await Promise.allSettled([
      pytest([`${source}/tests`, `--ignore=${source}/tests/test_cluster.py`]),
      testApi('synod'),
      testApi('etcd'),
    ]);
    const failures = runs.flatMap((run) => (run.status === 'rejected' ? [String(run.reason)] : []));
    expect(failures, failures.join('\n')).to.have.lengthOf(0);
  });

  it('installs from a clone and from a git URL, and runs the examples of its README', async () => {
    const clone = join(directory, 'clone');
    await mkdir(clone);
    await cp(source, join(clone, source), { recursive: true });
    const git = ['git', '-C', clone, '-c', 'user.name=Test', '-c', 'user.email=test@example.invalid'];
    for (const words of [['init'], ['add', '.'], ['commit', '--no-gpg-sign', '--message=Test']])
      await runProgram([...git, ...words]);
    const members = await etcdMembers('synod', join(directory, 'readme'), 1);
    try {
      const [pythons] = await Promise.all([
        Promise.all([
          install('from-clone', join(clone, source)),
          install('from-git', `git+${pathToFileURL(clone).href}#subdirectory=${source}`),
        ]),
        members.start(),
      ]);
      const readme = await readFile(`${source}/README.md`, 'utf8');
      const [first, ...others] = [...readme.matchAll(/^```python\n(.*?)^```/gms)].map(([, code]) => code);
      const program = [first, `clerk = Clerk("${members.address}")`, ...others]
        .join('\n')
        .replace(/127\.0\.0\.1:7101[^"]*/, members.address);
      for (const installed of pythons)
        expect(await runProgram([installed, '-c', program])).to.equal('hello\n');
    } finally {
      await members.stop();
    }
    expect(await readFile(`${source}/LICENSE`, 'utf8')).to.equal(await readFile('LICENSE', 'utf8'));
  });
});
