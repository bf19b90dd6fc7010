import { expect } from 'chai';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { longTtlSeconds, untilRenewalExtends, withRenewals } from '../../support/renewals.js';
import { runClient } from '../../support/run-client.js';
import { FakeTerminal, nothingPrinted } from '../fake-terminal.js';
import { documentedFields, expectDocumented } from '../interface-page.js';

describe('The commands for leases', () => {
  let cluster: LocalCluster;
  const endpoints = () => ['--endpoints', cluster.endpoints.join(',')];
  const run = (...commandLine: string[]) => runClient([...commandLine, ...endpoints()]);
  const grant = async (seconds: number) => (await run('lease', 'grant', String(seconds))).stdout.trim();

  before(async () => {
    cluster = await startLocalCluster(1);
  });
  after(() => cluster.close());

  it('grant, show, list and revoke a lease with its keys', async () => {
    const id = await grant(longTtlSeconds);
    expect(id).to.match(/^[\da-f]{1,16}$/);
    expect(await run('put', 'a', 'x', '--lease', id)).to.deep.equal(nothingPrinted);
    expect(await run('put', 'b', 'x', '--lease', id)).to.deep.equal(nothingPrinted);
    expect((await run('lease', 'show', id)).stdout).to.match(/^\d+ of 900 seconds left\na\nb\n$/);
    expect(await run('lease', 'list')).to.deep.equal({ ...nothingPrinted, stdout: `${id}\n` });
    expect(await run('lease', 'revoke', id)).to.deep.equal(nothingPrinted);
    expect((await run('list')).stdout).to.equal('');
    expect(await run('lease', 'list')).to.deep.equal(nothingPrinted);
  });

  it('renew a lease until they are interrupted, or once', async () => {
    const warnings: Error[] = [];
    const onWarning = (warning: Error) => warnings.push(warning);
    process.on('warning', onWarning);
    const id = await grant(longTtlSeconds);
    // Longer than any timer.
    const longest = await grant(9_000_000_000);
    const terminal = new FakeTerminal();
    await withRenewals(2, async (renew) => {
      const renewing = [id, longest].map((each) =>
        runClient(['lease', 'keep-alive', each, ...endpoints()], terminal),
      );
      await untilRenewalExtends(renew, async () => parseInt((await run('lease', 'show', id)).stdout));
      const waitsMs = await renew();
      expect(Math.min(...waitsMs)).to.equal((longTtlSeconds * 1000) / 3);
      expect(Math.max(...waitsMs)).to.be.below(2 ** 31);
      terminal.interrupt();
      for (const command of renewing) expect(await command).to.deep.equal(nothingPrinted);
    });
    expect(await run('lease', 'keep-alive', longest, '--once')).to.deep.equal(nothingPrinted);
    process.off('warning', onWarning);
    expect(warnings).to.deep.equal([]);
  });

  it('end without an error if they are interrupted during a renewal', async () => {
    const [closedPort] = await freePorts(1);
    const terminal = new FakeTerminal();
    const renewing = runClient(
      ['lease', 'keep-alive', 'ab', '--endpoints', `127.0.0.1:${closedPort}`],
      terminal,
    );
    await new Promise((resolve) => setTimeout(resolve, 500));
    terminal.interrupt();
    expect(await renewing).to.deep.equal(nothingPrinted);
  });

  it('report a lease that does not exist with exit code 3', async () => {
    const message = 'synod: etcdserver: requested lease not found\n';
    for (const command of [
      ['lease', 'show', 'ab'],
      ['lease', 'revoke', 'ab'],
      ['lease', 'keep-alive', 'ab'],
      ['put', 'k', 'v', '--lease', 'ab'],
    ])
      expect(await run(...command), command.join(' ')).to.deep.equal({
        exitCode: 3,
        stdout: '',
        stderr: message,
      });
    expect((await run('lease', 'show', 'xyz')).exitCode).to.equal(64);
  });

  it('print the JSON fields in docs/reference/output.md', async () => {
    const json = async (...commandLine: string[]) =>
      JSON.parse((await run(...commandLine, '--json')).stdout) as Record<string, string>;
    const granted = await json('lease', 'grant', '900');
    const id = granted['id']!;
    expectDocumented(granted, '`lease grant`');
    expectDocumented(await json('lease', 'show', id), '`lease show`');
    expectDocumented(await json('lease', 'list'), '`lease list`');
    const none = documentedFields('`lease keep-alive`, `lease revoke`');
    expect(Object.keys(await json('lease', 'keep-alive', id, '--once'))).to.deep.equal(none);
    expect(Object.keys(await json('lease', 'revoke', id))).to.deep.equal(none);
  });
});
