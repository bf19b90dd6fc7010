import { expect } from 'chai';
import { X509Certificate } from 'node:crypto';
import { copyFile, link, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { exitCodes } from '../../../src/cli/errors.js';
import { CredentialFiles } from '../../../src/tls/credential-files.js';
import { alternativeNames, peerRoleOf } from '../../../src/tls/peer-role.js';
import { runCommandLine } from '../fake-terminal.js';
import { expectDocumented } from '../interface-page.js';

describe('synod certs', () => {
  let parent: string;
  let directory: string;
  beforeEach(async () => {
    parent = await mkdtemp(join(tmpdir(), 'synod-certs-'));
    directory = join(parent, 'tls');
  });
  afterEach(() => rm(parent, { recursive: true }));

  const run = (...flags: readonly string[]) => runCommandLine(['certs', directory, ...flags]);
  const issue = async (...flags: readonly string[]): Promise<void> => {
    const { exitCode, stderr } = await run(...flags);
    expect({ exitCode, stderr }).to.deep.equal({ exitCode: exitCodes.done, stderr: '' });
  };
  const certificate = async (name: string) =>
    new X509Certificate(await readFile(join(directory, `${name}.crt`)));
  const modeOf = async (path: string) => (await stat(path)).mode & 0o777;

  it('issues an authority, and certificates for replicas, servers and clients', async () => {
    await issue();
    for (const name of ['peer', 'server', 'client']) {
      const [cert, key] = [join(directory, `${name}.crt`), join(directory, `${name}.key`)];
      await new CredentialFiles({ identity: { cert, key }, ca: join(directory, 'ca.crt') }).refresh();
      expect((await certificate(name)).checkIssued(await certificate('ca')), name).to.equal(true);
      expect(await modeOf(key), key).to.equal(0o600);
    }
    expect(await modeOf(join(directory, 'ca.key'))).to.equal(0o600);
    expect(await modeOf(directory)).to.equal(0o700);
    expect(peerRoleOf(await certificate('peer'))).to.equal('synod://synod/peer');
    expect(peerRoleOf(await certificate('client'))).to.equal(undefined);
    expect((await certificate('server')).checkIP('::1')).to.equal('::1');
  });

  it('renews only the named certificates, for the same hosts', async () => {
    await issue('--hosts', 'db1.example.com,10.0.0.1', '--days', '30');
    const [authority, peer, server] = await Promise.all(['ca', 'peer', 'server'].map(certificate));
    await issue('--for', 'server,alice');
    expect((await certificate('ca')).raw).to.deep.equal(authority!.raw);
    expect((await certificate('peer')).raw).to.deep.equal(peer!.raw);
    const renewed = await certificate('server');
    expect(renewed.serialNumber).not.to.equal(server!.serialNumber);
    expect(alternativeNames(renewed)).to.deep.equal(['DNS:db1.example.com', 'IP Address:10.0.0.1']);
    expect((await certificate('alice')).subject).to.equal('CN=alice');
    const days = (Date.parse(renewed.validTo) - Date.now()) / 86_400_000;
    expect(days).to.be.within(364, 365);
  });

  it("names the hosts in the peer certificate, by default its own earlier ones or the server's", async () => {
    const names = async () => alternativeNames(await certificate('peer'));
    await issue('--for', 'server', '--hosts', 'db1.example.com');
    await issue('--for', 'peer');
    expect(await names()).to.deep.equal(['URI:synod://synod/peer', 'DNS:db1.example.com']);
    await issue('--for', 'peer', '--hosts', '10.0.0.1');
    await issue();
    expect(await names()).to.deep.equal(['URI:synod://synod/peer', 'IP Address:10.0.0.1']);
  });

  it('writes a host name without its final dot, as clients compare it', async () => {
    await issue('--hosts', 'db1.example.com.');
    expect(alternativeNames(await certificate('server'))).to.deep.equal(['DNS:db1.example.com']);
  });

  it('keeps the key of the authority on a file system that ignores case', async () => {
    await issue();
    const key = await readFile(join(directory, 'ca.key'), 'utf8');
    // Links give one file both names. On macOS, it already has them.
    for (const type of ['crt', 'key'])
      await link(join(directory, `ca.${type}`), join(directory, `CA.${type}`)).catch(() => undefined);
    const { exitCode, stderr } = await run('--for', 'CA');
    expect(exitCode).to.not.equal(exitCodes.done);
    expect(stderr).to.include('CA.crt is the same file as ca.crt');
    expect(await readFile(join(directory, 'CA.key'), 'utf8')).to.equal(key);
  });

  it('renews the authority for the same key, so that its certificates stay valid', async () => {
    await issue();
    const before = await certificate('ca');
    await issue('--for', 'ca');
    const renewed = await certificate('ca');
    expect(renewed.serialNumber).not.to.equal(before.serialNumber);
    const server = await certificate('server');
    expect([server.checkIssued(renewed), server.verify(renewed.publicKey)]).to.deep.equal([true, true]);
  });

  it('prints the certificates as JSON', async () => {
    const { stdout } = await run('--for', 'alice', '--json');
    const { certificates } = JSON.parse(stdout) as { certificates: Record<string, unknown>[] };
    expect(certificates.map(({ name }) => name)).to.deep.equal(['ca', 'alice']);
    expectDocumented(certificates[1], 'each of `certificates`');
  });

  it('replaces nothing that it has not issued', async () => {
    await issue();
    await rm(join(directory, 'ca.key'));
    const withoutKey = await run();
    expect(withoutKey.exitCode).to.equal(exitCodes.directory);
    expect(withoutKey.stderr).to.contain('ca.key is missing');

    await rm(join(directory, 'ca.crt'));
    const foreign = await run('--for', 'server');
    expect(foreign.exitCode).to.equal(exitCodes.directory);
    expect(foreign.stderr).to.contain('server.crt was not issued by the CA in this directory');

    await writeFile(join(directory, 'peer.crt'), 'text');
    expect((await run('--for', 'peer')).stderr).to.contain('peer.crt is not a certificate');
  });

  it('keeps a key that has no certificate, and changes nothing else either', async () => {
    await issue('--for', 'peer');
    const peer = await certificate('peer');
    await writeFile(join(directory, 'server.key'), 'the key of a pending request');
    const { exitCode, stderr } = await run();
    expect(exitCode).to.equal(exitCodes.directory);
    expect(stderr).to.contain('server.key has no certificate');
    expect(await readFile(join(directory, 'server.key'), 'utf8')).to.equal('the key of a pending request');
    expect((await certificate('peer')).raw).to.deep.equal(peer.raw);
  });

  it('does not renew the certificate of another authority', async () => {
    await issue();
    for (const suffix of ['crt', 'key'])
      await copyFile(join(directory, `client.${suffix}`), join(directory, `ca.${suffix}`));
    expect((await run('--for', 'ca')).stderr).to.contain('ca.crt was not issued by this command');
    expect((await certificate('ca')).subject).to.equal('CN=client');
  });

  it('rejects names that are no file names, and hosts with ports', async () => {
    for (const flags of [
      ['--for', '../alice'],
      ['--for', ''],
      ['--hosts', 'db1:7101'],
      ['--days', '0'],
    ])
      expect((await run(...flags)).exitCode, flags.join(' ')).to.equal(exitCodes.usage);
  });
});
