import { expect } from 'chai';
import { renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { forLoopback, TestAuthority } from '../../support/certificates.js';
import { freePorts } from '../../support/free-ports.js';
import { killCommands, RunningCommand } from './command.js';

describe('a replica whose certificate is not valid yet', () => {
  const early = new TestAuthority();
  const valid = new TestAuthority();
  after(async () => {
    await killCommands();
    await Promise.all([early.remove(), valid.remove()]);
  });

  it('says why it waits, and starts when the certificate is valid', async () => {
    early.issue('server', { ...forLoopback, notBefore: new Date(Date.now() + 3_600_000) });
    valid.issue('server', forLoopback);
    const link = join(early.directory, 'current');
    symlinkSync(early.directory, link);
    const [peerPort, port] = await freePorts(2);
    const replica = new RunningCommand([
      'serve',
      '--id=1',
      `--peers=1=127.0.0.1:${peerPort}`,
      `--listen=127.0.0.1:${port}`,
      `--data-dir=${early.directory}/data`,
      `--tls-cert=${link}/server.crt`,
      `--tls-key=${link}/server.key`,
    ]);
    await replica.printed('stderr', /certificate-not-yet-valid.*server\.crt: not valid before/);
    expect(replica.stdout).to.equal('');
    symlinkSync(valid.directory, `${link}.new`);
    renameSync(`${link}.new`, link);
    await replica.printed('stdout', /127\.0\.0\.1/);
  });
});
