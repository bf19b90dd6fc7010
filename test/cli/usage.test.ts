import { expect } from 'chai';
import { withGoSyntax } from '../../src/cli/etcd/definition.js';
import { synodProgram } from '../../src/cli/program.js';
import { version } from '../../src/index.js';
import { leafCommands, pathOf } from './command-tree.js';
import { FakeTerminal, runCommandLine } from './fake-terminal.js';

const serve = ['serve', '--id', '1', '--peers'];
const serveOne = [...serve, '1=127.0.0.1:7201', '--in-memory'];
const [fixture, fixtureKey] = ['test/fixtures/tls/certificate.pem', 'test/fixtures/tls/key.pem'];
const restore = ['snapshot', 'restore', 'file', '--data-dir', 'nowhere'];

/** Flags that do not apply to primary/backup, with valid values. */
const votingOnly: readonly (readonly [readonly string[], RegExp])[] = [
  [['--peers', '1=a:1'], /view service lists the servers; use --view-service/],
  [['--cluster-id', 'x'], /omit the flag/],
  [['--advertise', 'a:1'], /set it with --address/],
  [['--data-dir', 'x'], /keeps all state in memory; omit the flag/],
  [['--rebuild'], /no data directory to rebuild; omit the flag/],
  [['--auto-compaction-retention', '1h'], /keeps no history; omit the flag/],
  [['--log-limit-slots', '5'], /keeps no log; omit the flag/],
  [['--log-limit-bytes', '5'], /keeps no log; omit the flag/],
  [['--reads', 'barrier'], /omit the flag/],
  [['--watch-progress-notify-interval', '1s'], /has no watches; omit the flag/],
  [['--election-timeout', '100ms'], /has no elections; .*--ping-interval/],
];
/** Flags that apply to primary/backup only. */
const primaryBackupOnly: readonly (readonly [readonly string[], RegExp])[] = [
  [['--view-service', '127.0.0.1:7100'], /--peers, or add --engine primary-backup/],
  [['--address', '127.0.0.1:7101'], /--advertise, or add --engine primary-backup/],
  [['--ping-interval', '100ms'], /omit the flag, or add --engine primary-backup/],
];

const program = () => synodProgram(new FakeTerminal(), () => undefined);

/** Invalid command lines, and a pattern of the error message. */
const wrong: readonly (readonly [string, readonly string[], RegExp])[] = [
  ['an unknown command', ['pot'], /unknown command 'pot' \(Did you mean put\?\)/],
  ['an unknown option', ['get', 'key', '--jsn'], /unknown option '--jsn' \(Did you mean --json\?\)/],
  ['a missing argument', ['put', 'key'], /missing required argument 'value'/],
  ['a superfluous argument', ['get', 'a', 'b'], /too many arguments/],
  ['a value that looks like an option', ['put', 'key', '-v'], /unknown option '-v'/],
  ['an unknown engine', [...serve, '1=a:1', '--engine', 'raft'], /'raft' is invalid.* paxos/],
  ['an unknown engine of dev', ['dev', '--engine', 'raft'], /'raft' is invalid.* paxos/],
  [
    'an unknown engine of a restore',
    [...restore, '--engine', 'raft'],
    /'raft' is invalid.* paxos, omnipaxos/,
  ],
  [
    'a restore for primary-backup',
    [...restore, '--replicas', '3', '--engine', 'primary-backup'],
    /'primary-backup' is invalid. It stores nothing on disk, .* paxos, omnipaxos/,
  ],
  [
    'a data directory for primary/backup',
    ['dev', '--engine', 'primary-backup', '--data-dir', 'x'],
    /--data-dir/,
  ],
  [
    'the default data directory for primary/backup',
    ['dev', '--engine', 'primary-backup', '--data-dir', 'data'],
    /--data-dir/,
  ],
  ['a rebuild for primary/backup', ['dev', '--engine', 'primary-backup', '--rebuild', '1'], /--rebuild/],
  [
    'an election timeout for primary/backup',
    ['dev', '--engine', 'primary-backup', '--election-timeout', '1s'],
    /--election-timeout/,
  ],
  ['a ping interval without a view service', ['dev', '--ping-interval', '100ms'], /--ping-interval/],
  [
    'dead pings without a view service',
    ['dev', '--engine', 'omnipaxos', '--dead-pings', '5'],
    /--dead-pings .* omnipaxos/,
  ],
  [
    'no port for the view service',
    ['dev', '--engine', 'primary-backup', '--port', '1'],
    /no port for the view service, .* use --port 2 or higher/,
  ],
  [
    'the address of the view service for a server',
    ['serve', '--engine', 'primary-backup', '--view-service', '127.0.0.1:7101'],
    /cannot both use 127\.0\.0\.1:7101/,
  ],
  [
    'a malformed address of a server',
    ['serve', '--engine', 'primary-backup', '--address', 'a'],
    /"a" is not an address/,
  ],
  [
    'a server with an access file whose port for peers would be above 65535',
    ['serve', '--engine', 'primary-backup', '--address', 'a:65436', '--access', 'access.yaml'],
    /100 above .* 65436, .* choose a port up to 65435/,
  ],
  ['port 0 of a server', ['serve', '--engine', 'primary-backup', '--address', 'a:0'], /needs a port from 1/],
  ['no dead pings', ['viewd', '--dead-pings', '0'], /'0' is invalid.*1 to 1000/],
  ['a malformed address of the view service', ['viewd', '--listen', 'x'], /"x" is not an address/],
  ['serve without flags', ['serve'], /'--id <id>' not specified/],
  ['no id', ['serve', '--peers', '1=a:1'], /'--id <id>' not specified/],
  ['an id that is not a number', ['serve', '--id', 'x', '--peers', '1=a:1'], /'x' is invalid.*whole number/],
  ['no peers', ['serve', '--id', '1'], /'--peers <list>' not specified/],
  ['peers without ids', [...serve, 'a:1'], /"a:1" is not ID=ADDRESS/],
  ['an empty entry among the peers', [...serve, '1=a:1,'], /"" is not ID=ADDRESS/],
  ['peers without this replica', [...serve, '2=a:1,3=b:1'], /the peers \(2, 3\) do not include .* own id 1/],
  ['a duplicate id', [...serve, '1=a:1,1=b:1'], /id 1 is listed twice/],
  ['a duplicate address', [...serve, '1=a:1,2=a:1'], /address a:1 is listed twice/],
  ['a malformed address', [...serve, '1=a'], /"a" is not an address: expected HOST:PORT/],
  ['a port above 65535', [...serve, '1=a:65536'], /not an address/],
  ['port 0 of a peer', [...serve, '1=a:0'], /needs a port from 1/],
  [
    'an access file, and a peer address without an address for clients',
    [...serve, '1=unix:/run/synod', '--access', 'access.yaml'],
    /derived from the peer address unix:\/run\/synod; set one with --listen/,
  ],
  [
    'an access file, and the peer address for clients',
    [...serve, '1=unix:/run/synod', '--listen', 'unix:/run/synod', '--access', 'access.yaml'],
    /clients cannot share the peer address unix:\/run\/synod; set another address with --listen/,
  ],
  ['a malformed listen address', [...serve, '1=a:1', '--listen', ':1'], /":1" is not an address/],
  ['an empty cluster id', [...serve, '1=a:1', '--cluster-id', ''], /1 to 64 letters/],
  ['a compaction without a revision', ['compact', 'now'], /Expected a revision from 1, or "current"/],
  [
    'a setting without the one that it requires',
    [...serveOne, '--trail-max-age', '1h'],
    /--trail-max-age requires --trail-dir <directory>/,
  ],
  ['a retention in weeks', [...serveOne, '--auto-compaction-retention', '1w'], /"1w" .* Expected a duration/],
  [
    'a duration as a number of revisions',
    ['dev', '--auto-compaction-mode', 'revision', '--auto-compaction-retention', '1h'],
    /Expected a number of revisions/,
  ],
  ['a defragmentation without a directory', ['etcdutl', 'defrag'], /'--data-dir <directory>' not specified/],
  ['no replicas', ['dev', '--replicas', '0'], /'0' is invalid.*1 to 15/],
  [
    'replicas that need ports above 65535',
    ['dev', '--port', '65534'],
    /ports up to 65636, because their peer ports are 100 higher; the highest port is 65535/,
  ],
  [
    'a data directory with --in-memory for serve',
    [...serve, '1=a:1', '--data-dir', 'x', '--in-memory'],
    /'--data-dir <directory>' cannot be used with option '--in-memory'/,
  ],
  ['an empty data directory', [...serve, '1=a:1', '--data-dir', ''], /'' is invalid.*path of a directory/],
  [
    'a rebuild with --in-memory for serve',
    [...serve, '1=a:1', '--in-memory', '--rebuild'],
    /'--rebuild' cannot be used with option '--in-memory'/,
  ],
  ['a log limit of 0', [...serve, '1=a:1', '--log-limit-slots', '0'], /'0' is invalid.*whole number/],
  ['a request limit that is too high', [...serve, '1=a:1', '--max-request-bytes', '11MiB'], /1KiB to 10MiB/],
  ['a malformed log limit', [...serve, '1=a:1', '--log-limit-bytes', '16MB'], /'16MB' is invalid.*16MiB/],
  ['an unknown read path', [...serve, '1=a:1', '--reads', 'fast'], /'fast' is invalid.*barrier, log/],
  [
    'a data directory with --in-memory for dev',
    ['dev', '--in-memory', '--data-dir', 'x'],
    /'--data-dir <directory>' cannot be used with option '--in-memory'/,
  ],
  ['an empty data directory of dev', ['dev', '--data-dir', ''], /'' is invalid.*path of a directory/],
  [
    'a rebuild with --in-memory for dev',
    ['dev', '--in-memory', '--rebuild', '1'],
    /'--rebuild <id>' cannot be used with option '--in-memory'/,
  ],
  [
    'a rebuild of an unknown replica',
    ['dev', '--rebuild', '4'],
    /no replica 4 to rebuild; the replicas are 1 to 3/,
  ],
  ['a snapshot without a file', ['snapshot', 'save'], /missing required argument 'file'/],
  ['an unknown snapshot command', ['snapshot', 'load'], /unknown command 'load'/],
  [
    'a restore without a data directory',
    ['snapshot', 'restore', 'f'],
    /'--data-dir <directory>' not specified/,
  ],
  ['a restore without replicas', [...restore], /--id and --peers, or .* a whole cluster with --replicas/],
  ['a restore without peers', [...restore, '--id', '1'], /--id and --peers/],
  [
    'a restore with --id and --replicas',
    [...restore, '--id', '1', '--peers', '1=a:1', '--replicas', '3'],
    /'--replicas <count>' cannot be used with option '--id <id>'/,
  ],
  [
    'a restore with --id and --port',
    [...restore, '--id', '1', '--peers', '1=a:1', '--port', '7201'],
    /'--port <port>' cannot be used with option '--id <id>'/,
  ],
  [
    'a restore that needs ports above 65535',
    [...restore, '--replicas', '3', '--port', '65534'],
    /ports up to 65636, because their peer ports are 100 higher; the highest port is 65535/,
  ],
  ['a client certificate without an authority', ['get', 'key', '--cert', 'c', '--key', 'k'], /require --ca/],
  [
    'a client certificate without a key',
    ['get', 'key', '--ca', 'a', '--cert', 'c'],
    /its key must be specified together/,
  ],
  ['a certificate without a key', [...serveOne, '--tls-cert', 'c'], /requires --tls-cert and --tls-key/],
  [
    'TLS among replicas without an authority',
    [...serveOne, '--peer-tls-cert', 'c', '--peer-tls-key', 'k'],
    /requires --peer-tls-cert, --peer-tls-key and --peer-tls-ca/,
  ],
  [
    'a certificate that is not for a replica',
    [...serveOne, '--peer-tls-cert', fixture, '--peer-tls-key', fixtureKey, '--peer-tls-ca', fixture],
    /is not a peer certificate; expected a URI like synod:\/\/CLUSTER\/peer/,
  ],
  ['a malformed endpoint', ['get', 'key', '--endpoints', 'a:1,b'], /"b" is not an address/],
  ['a duplicate endpoint', ['status', '--endpoints', 'a:1,a:1'], /a:1 is listed twice/],
  [
    'an endpoint that is also listed as a URL',
    ['status', '--endpoints', 'a:1,http://a:1'],
    /a:1 is listed twice/,
  ],
  [
    'https without a CA',
    ['get', 'key', '--endpoints', 'https://127.0.0.1:1'],
    /https:\/\/127.0.0.1:1 requires --ca/,
  ],
  [
    'a view service with https without a CA',
    ['status', '--view-service', 'https://127.0.0.1:1'],
    /requires --ca/,
  ],
  [
    'http with a CA',
    ['get', 'key', '--endpoints', 'http://127.0.0.1:1', '--ca', fixture],
    /is not encrypted; with --ca, write https/,
  ],
  ['a malformed timeout', ['get', 'key', '--timeout', '5'], /'5' is invalid.*500ms, 5s or 1m/],
  ['an unknown log level', ['status', '--log-level', 'loud'], /'loud' is invalid.*trace, debug, info/],
];

describe('A usage error', () => {
  for (const [name, commandLine, pattern] of wrong) {
    it(`prints one line and exits with code 64: ${name}`, async () => {
      const { exitCode, stdout, stderr } = await runCommandLine(commandLine);
      expect(exitCode).to.equal(64);
      expect(stdout).to.equal('');
      expect(stderr)
        .to.match(/^synod: [^\n]+\n$/)
        .and.to.match(pattern);
    });
  }

  it('rejects the name of a primary/backup server that is too long', async () => {
    const address = `${'x'.repeat(512)}:7101`;
    const serve = ['serve', '--insecure', '--engine', 'primary-backup', '--address', address];
    const { exitCode, stderr } = await runCommandLine(serve);
    expect(exitCode).to.equal(64);
    expect(stderr).to.match(/^synod: .* must have 1 to 512 characters$/m);
  });

  for (const [flags, pattern] of votingOnly) {
    it(`names the flag that does not apply to primary/backup: ${flags.join(' ')}`, async () => {
      const { exitCode, stdout, stderr } = await runCommandLine([
        'serve',
        '--engine',
        'primary-backup',
        ...flags,
      ]);
      expect([exitCode, stdout]).to.deep.equal([64, '']);
      const line = /^synod: (\S+) cannot be used with the primary-backup engine: (.*)\n$/.exec(stderr);
      expect(line?.[1], stderr).to.equal(flags[0]);
      expect(line?.[2]).to.match(pattern);
    });
  }

  for (const [flags, pattern] of primaryBackupOnly) {
    it(`names the flag that applies to primary/backup only: ${flags.join(' ')}`, async () => {
      for (const engine of ['paxos', 'omnipaxos']) {
        const { exitCode, stderr } = await runCommandLine([...serve, '1=a:1', '--engine', engine, ...flags]);
        expect(exitCode).to.equal(64);
        const line = /^synod: (\S+) cannot be used with the (\S+) engine: (.*)\n$/.exec(stderr);
        expect(line?.slice(1, 3), stderr).to.deep.equal([flags[0], engine]);
        expect(line?.[3]).to.match(pattern);
      }
    });
  }

  it('is printed as an object with --json', async () => {
    const { exitCode, stdout, stderr } = await runCommandLine(['get', 'key', '--json', '--timeout', 'soon']);
    expect(exitCode).to.equal(64);
    expect(stderr).to.equal('');
    expect(JSON.parse(stdout)).to.have.nested.property('error.kind', 'usage');
  });

  it('prints the help on standard error without a command', async () => {
    const { exitCode, stdout, stderr } = await runCommandLine([]);
    expect(exitCode).to.equal(64);
    expect(stdout).to.equal('');
    expect(stderr).to.contain('Usage: synod');
  });
});

describe('Help and version', () => {
  it('print the version of the package', async () => {
    expect(await runCommandLine(['--version'])).to.deep.equal({
      exitCode: 0,
      stdout: `${version}\n`,
      stderr: '',
    });
  });

  it('include an example for every command', async () => {
    const commands = leafCommands(program());
    expect(commands).not.to.have.length(0);
    for (const command of commands) {
      const { exitCode, stdout, stderr } = await runCommandLine([...pathOf(command), '--help']);
      expect([exitCode, stderr]).to.deep.equal([0, '']);
      expect(stdout).to.match(new RegExp(`\\nExample:\\n  \\$ synod ${pathOf(command).join(' ')}\\b`));
    }
  });

  it('group the commands by task, and give valid examples of the main ones', async () => {
    const { stdout } = await runCommandLine(['--help']);
    const groups = stdout.split('\n\n').map((block) => block.match(/(?<=^ {2})[a-z][a-z-]*/gm) ?? []);
    expect(groups.flat()).to.deep.equal([...program().commands.map((command) => command.name()), 'help']);
    for (const names of groups) expect(names).to.have.length.at.most(10);
    const examples = stdout.match(/(?<=\$ synod ).*?(?= +#)/g) ?? [];
    expect(examples).not.to.be.empty;
    for (const example of examples) {
      const parsing = program();
      for (const each of leafCommands(parsing)) each.action(() => undefined);
      await parsing.parseAsync(withGoSyntax(example.split(' ')), { from: 'user' });
    }
  });

  it('state the guarantees of serve and dev', async () => {
    for (const command of ['serve', 'dev']) {
      const { stdout } = await runCommandLine([command, '--help']);
      expect(stdout).to.match(/\nGuarantees:\n.*acknowledged after a majority/);
      expect(stdout).to.match(/\n {2}With --engine primary-backup, .*in memory/);
    }
  });

  it('list the flags of primary-backup under their own heading', async () => {
    const { stdout } = await runCommandLine(['serve', '--help']);
    const group = /\nOptions for --engine primary-backup:\n(.*?)\n\n/s.exec(stdout)?.[1] ?? '';
    expect(group.match(/(?<=^ {2})--\S+/gm)).to.deep.equal(primaryBackupOnly.map(([[flag]]) => flag));
  });

  it('include only valid examples', async () => {
    for (const command of leafCommands(program())) {
      const { stdout } = await runCommandLine([...pathOf(command), '--help']);
      const words = /\$ synod (.*)$/m.exec(stdout)![1]!.split(' ');
      const parsing = program();
      for (const each of leafCommands(parsing)) each.exitOverride().action(() => undefined);
      const plain = words
        .join(' ')
        .replace(/'[^']*'/, 'quoted')
        .split(' ');
      await parsing.parseAsync(withGoSyntax(plain), { from: 'user' });
    }
  });
});
