import { expect } from 'chai';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashToken } from '../../src/api/access/policy.js';
import { applyConnections } from '../../src/cli/config/connections.js';
import { synodProgram } from '../../src/cli/program.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { startLocalCluster } from '../support/local-cluster.js';
import { TestProcess } from '../support/process.js';
import { leafCommands } from './command-tree.js';
import { FakeTerminal, nothingPrinted, runCommandLine } from './fake-terminal.js';

const bothSides = `
endpoints: [https://a:3379, https://b:3379]
ca: tls/ca.crt
token-file: /secrets/token
etcd:
  - https://a:2379
  - https://b:2379
etcd-ca: ../ca.crt
etcd-cert: client.crt
etcd-key: client.key
etcd-user: 007
etcd-password-file: password
`;

describe('The connections file', () => {
  let directory: TemporaryDirectory;
  let file: string;
  const beside = (name: string): string => join(directory.path, 'move', name);

  /** Returns the flags that a command gets. */
  async function parsed(text: string, commandLine: string): Promise<object> {
    writeFileSync(file, text);
    const program = synodProgram(new FakeTerminal(), () => undefined);
    let flags = {};
    for (const command of leafCommands(program))
      command.action(async () => {
        await applyConnections(command, file);
        flags = command.opts();
      });
    const naming = process.env['SYNOD_CONNECTIONS'] === undefined ? ['--connections', file] : [];
    await program.parseAsync([...commandLine.split(' '), ...naming], { from: 'user' });
    return flags;
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    mkdirSync(beside(''));
    file = beside('move.yaml');
  });
  afterEach(async () => {
    for (const name of ['CONNECTIONS', 'ENDPOINTS', 'USER']) delete process.env[`SYNOD_${name}`];
    await directory.remove();
  });

  for (const [command, side] of [
    ['migrate', 'from'],
    ['migrate-back', 'to'],
  ])
    it(`gives both sides to ${command}, with paths that start at the file`, async () => {
      expect(await parsed(bothSides, `${command} --dry-run`)).to.deep.include({
        endpoints: ['https://a:3379', 'https://b:3379'],
        ca: beside('tls/ca.crt'),
        tokenFile: '/secrets/token',
        [`${side}`]: 'https://a:2379,https://b:2379',
        [`${side}Ca`]: join(directory.path, 'ca.crt'),
        [`${side}Cert`]: beside('client.crt'),
        [`${side}Key`]: beside('client.key'),
        [`${side}User`]: '007',
        [`${side}PasswordFile`]: beside('password'),
      });
    });

  it("gives etcd's addresses to no other command that has --from or --to", async () => {
    expect(await parsed(bothSides, 'history key')).not.to.have.any.keys('from', 'to', 'etcd');
  });

  it('yields to flags, also for the kind of login', async () => {
    const flags = await parsed(bothSides, 'migrate --from c:1 --ca own.crt --user root --password-file own');
    expect(flags).to.include({ from: 'c:1', ca: 'own.crt', user: 'root', fromUser: '007' });
    expect(flags).not.to.have.property('tokenFile');
    const withToken = await parsed('user: root\npassword-file: password', 'status --token-file token');
    expect(withToken).not.to.have.any.keys('user', 'passwordFile');
  });

  it('may be repeated or completed by variables if a variable names it', async () => {
    process.env['SYNOD_CONNECTIONS'] = file;
    process.env['SYNOD_ENDPOINTS'] = 'a:1';
    process.env['SYNOD_USER'] = 'root';
    expect(await parsed('endpoints: a:1', 'status')).to.deep.include({ endpoints: ['a:1'], user: 'root' });
  });

  it('connects commands and a shell, by its flag or its variable', async () => {
    const access = beside('access.json');
    const tokenHashes = [Buffer.from(hashToken('secret')).toString('hex')];
    writeFileSync(access, JSON.stringify({ users: { admin: { roles: ['root'], tokenHashes } } }));
    writeFileSync(beside('token'), 'secret\n');
    const cluster = await startLocalCluster(1, { access });
    try {
      writeFileSync(file, `endpoints: http://${cluster.endpoints.join()}\ntoken-file: token\n`);
      expect(await runCommandLine(['put', 'a', 'b', '--connections', file])).to.deep.equal(nothingPrinted);
      const script = `printf 'get a\\nget a\\n' | build/bin/synod shell`;
      const shell = new TestProcess(['sh', '-c', script], { SYNOD_CONNECTIONS: file });
      expect(await shell.exited).to.deep.equal({ exit: 0, stdout: 'b\nb\n', stderr: '' });
    } finally {
      await cluster.close();
    }
  });

  const mistakes: readonly (readonly [string, RegExp])[] = [
    ['', /move.yaml: expected settings, such as "endpoints: /],
    ['etcd: a:1\netcd: b:1', /move.yaml:2: Map keys must be unique/],
    ['etcd: a:1\netcd_ca: ca.crt', /move.yaml:2: etcd_ca: Unknown setting \(did you mean etcd-ca\?\)/],
    ['from: a:1', /move.yaml:1: from: Unknown setting \(the settings are endpoints, .* etcd, etcd-ca, /],
    ['fence: true', /move.yaml:1: fence: Unknown setting/],
    ['etcd-password: hunter2', /etcd-password: .* a file of its own, and name that in etcd-password-file/],
    ['token: hunter2', /name that in token-file/],
    ['etcd: https://root:hunter2@a:1', /move.yaml:1: etcd: .* is not an address/],
    ['endpoints: root:hunter2@a:1', /move.yaml:1: endpoints: .* is not an address/],
    ['etcd: a:1\netcd-user: root\netcd-password-file: hunter2', /password-file: ENOENT/],
    ['etcd: [a:1, b]\nca:', /move.yaml:1: etcd: "b" is not an address.*move.yaml:2: ca: Expected a value/],
    ['etcd:\n  ca: ca.crt', /move.yaml:1: etcd: Expected a value/],
    ['user: root\ntoken-file: token', /move.yaml: user and token-file exclude each other/],
    ['etcd: a:1\netcd-password-file: password', /move.yaml: etcd-password-file requires etcd-user/],
    ['endpoints: a:1', /required option '--from <urls>' not specified; give it, or the setting etcd/],
  ];
  for (const [text, message] of mistakes)
    it(`is refused without showing a secret: ${JSON.stringify(text)}`, async () => {
      writeFileSync(file, text);
      const { exitCode, stderr } = await runCommandLine(['migrate', '--dry-run', '--connections', file]);
      expect(stderr).to.match(message).and.not.to.include('hunter2');
      expect(exitCode).to.equal(64);
    });
});
