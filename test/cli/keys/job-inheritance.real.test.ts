import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { commandPath } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';

const launcher = fileURLToPath(new URL('../../../../synod', import.meta.url));
const synod = `${process.execPath} ${commandPath}`;
const waitFor = (file: string): string => `for _ in $(seq 600); do [ -e ${file} ] && break; sleep 0.05; done`;

describe('What the job of a lock gets', () => {
  let cluster: LocalCluster;
  let directory: TemporaryDirectory;
  const start = (script: string): TestProcess =>
    new TestProcess(
      ['bash', '--norc', '-o', 'pipefail', '-c', script],
      { SYNOD_ENDPOINTS: cluster.endpoints.join() },
      { directory: directory.path },
    );
  async function output(script: string): Promise<string> {
    const { exit, stdout, stderr } = await start(script).exited;
    expect([exit, stderr]).to.deep.equal([0, '']);
    return stdout.trim();
  }

  before(async () => (cluster = await startLocalCluster(1)));
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });
  after(() => cluster.close());

  const slowReader = `{ ${waitFor('writing')}; sleep 0.3; wc -c; }`;
  const megabyte = 'touch writing; head -c 1000000 /dev/zero';

  for (const command of ['lock L', 'elect L me'])
    it(`all of its output reaches a slow reader: ${command}`, async () => {
      const job = `${megabyte}; head -c 1000000 /dev/zero >&2`;
      expect(await output(`${synod} ${command} -- sh -c '${job}' 2>&1 | ${slowReader}`)).to.equal('2000000');
    });

  it('also while another command waits for the lock with the same output', async () => {
    const first = `${synod} lock L -- sh -c 'touch held; ${waitFor('queued')}; ${megabyte}'`;
    const queued = `for _ in $(seq 100); do [ "$(${synod} list L/ 2>&1 | wc -l)" -eq 2 ] && break; done; touch queued`;
    const both = `${first} & ${waitFor('held')}; ${synod} lock L -- true & ${queued}; wait`;
    expect(await output(`{ ${both}; } | ${slowReader}`)).to.equal('1000000');
  });

  it('its lock is renewed while a note of the command waits for the reader', async () => {
    const job = 'head -c 65536 /dev/zero; touch full; { sleep 3.5; touch over; printf finished; } &';
    const reader = `{ ${waitFor('full')}; sleep 4; tr -d '\\0'; }`;
    expect(await output(`${synod} lock L --ttl 3 -- sh -c '${job}' 2>&1 | ${reader}`)).to.include('finished');
  });

  it('also in a shell, whose streams are already open', async () => {
    const job = 'head -c 65536 /dev/zero; touch full; { sleep 3.5; printf finished; } &';
    writeFileSync(join(directory.path, 'script'), `lock L --ttl 3 -- sh -c '${job}'\n`);
    const reader = `{ ${waitFor('full')}; sleep 4; tr -d '\\0'; }`;
    expect(await output(`${synod} shell < script 2>&1 | ${reader}`)).to.include('finished');
  });

  it('its turn after the output of the earlier commands of a shell', async () => {
    const script = `put long ${'x'.repeat(1e6)}\nget long\nlock L -- sh -c 'touch started; echo job'\n`;
    writeFileSync(join(directory.path, 'script'), script);
    // The job must not start before the reader does, so this wait runs out.
    const wait = 'for _ in $(seq 60); do [ -e started ] && break; sleep 0.05; done';
    const reader = `{ dd bs=1 count=1 status=none; ${wait}; cat; }`;
    expect(await output(`${synod} shell < script | ${reader} | tr -s x`)).to.equal('x\njob');
  });

  it('the input of a slow writer', async () => {
    const writer = `{ ${waitFor('reading')}; sleep 0.3; echo late; }`;
    expect(await output(`${writer} | ${synod} lock L -- sh -c 'touch reading; cat'`)).to.equal('late');
  });

  it('further descriptors, and no others', async () => {
    // Node.js and OpenSSL keep these devices open, and a caller can open them too, so the job may get those in addition.
    const list =
      "find /proc/self/fd -type l ! -xtype d ! -lname /dev/null ! -lname /dev/urandom -printf '%f\\n' | sort";
    writeFileSync(join(directory.path, 'job'), `${list}; cat <&3; cat <&6; echo c >&9; cat "$1"`);
    const run = (lock: string) => output(`${lock} sh job <(echo d) 3< <(echo a) 6<<< b 9>&1 | cat`);
    const alone = await run('');
    expect(alone).to.match(/^3$.*^6$.*^9$.*a\nb\nc\nd$/ms);
    expect(await run(`${synod} lock L --`)).to.equal(alone);
  });

  it('both ends of a pipe of its caller, as of the job server of make', async () => {
    const pipe = 'exec 7< <(:) 8> /dev/fd/7';
    expect(await output(`${pipe}; ${synod} lock L -- sh -c 'echo token >&8; head -n 1 <&7'; :`)).to.equal(
      'token',
    );
  });

  for (const [name, command] of Object.entries({ launcher, 'program alone': synod }))
    it(`exactly the variables of its caller: ${name}`, async () => {
      const variables = `a.b=1 root=/x NODE_OPTIONS=--no-warnings name=$'caf\\xe9' SYNOD_FENCE=old`;
      const run = (lock: string) => output(`env ${variables} ${lock} env | grep -av ^_= | cat -v`);
      const alone = await run('');
      const locked = await run(`${command} lock L --`);
      expect(alone).to.include('name=cafM-i');
      expect(locked.replace(/SYNOD_FENCE=\d+/, 'SYNOD_FENCE=old')).to.equal(alone);
    });

  for (const settings of ['', '--ignore-signal=HUP,INT,PIPE --block-signal=USR2'])
    it(`the ignored and blocked signals of its caller: env ${settings}`, async () => {
      // The signals from 32 on include those of the C library, which a child of make ignores.
      const run = async (lock: string) =>
        (await output(`env ${settings} ${lock} grep '^Sig[BI]' /proc/self/status`)).replaceAll(
          /[\da-f]{16}/g,
          (mask) => BigInt.asUintN(31, BigInt(`0x${mask}`)).toString(16),
        );
      expect(await run(`${launcher} lock L --`)).to.equal(await run(''));
    });

  it('a signal of the user', async () => {
    const job = `trap "echo reload; exit" USR1; echo ready; ${waitFor('never')}`;
    const command = start(`exec ${synod} lock L -- sh -c '${job}'`);
    await command.printed('stdout', /ready/);
    command.kill('SIGUSR1');
    expect((await command.exited).stdout).to.equal('ready\nreload\n');
  });

  it('no argument that has lost its bytes', async () => {
    const { exit, stdout, stderr } = await start(`${synod} lock L -- echo $'caf\\xe9'`).exited;
    expect([exit, stdout]).to.deep.equal([64, '']);
    expect(stderr).to.include('not valid UTF-8');
  });

  it('no lines of the script of a shell', async () => {
    const script = `lock L -- wc -c\n${'# A comment.\n'.repeat(100_000)}put last 1\nget last\n`;
    writeFileSync(join(directory.path, 'script'), script);
    expect(await output(`${synod} shell < script`)).to.equal('0\n1');
  });
});
