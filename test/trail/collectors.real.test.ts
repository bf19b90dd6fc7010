import { expect } from 'chai';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { chmod, mkdir, readdir, readFile, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startReplica, type RunningReplica, type SingleReplicaOptions } from '../../src/index.js';
import { TrailDirectory } from '../../src/server/trail-directory.js';
import { issueCertificate } from '../../src/tls/certificate.js';
import { runClient } from '../support/run-client.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { history, linesIn, synod } from './recorded.js';

describe('the trail of a replica, for a log collector', () => {
  let directory: TemporaryDirectory;
  let replica: RunningReplica | undefined;
  const pathOf = (...names: string[]) => join(directory.path, ...names);
  const firstFile = () => pathOf('trail', 'trail-0000000001.jsonl');
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await replica?.close();
    replica = undefined;
    await directory.remove();
  });

  async function start(options: SingleReplicaOptions = {}): Promise<string[]> {
    await replica?.close();
    replica = await startReplica({
      dataDirectory: pathOf('data'),
      trail: { directory: pathOf('trail') },
      ...options,
    });
    return ['--endpoints', replica.address];
  }

  it('declares a gap after copytruncate, and keeps the later records, also after a restart', async () => {
    let at = await start();
    await synod('put', 'key', 'rotated', ...at);
    await history('key', ...at);
    await truncate(firstFile());
    await synod('put', 'key', 'kept', ...at);
    for (let round = 0; round < 2; round += 1) {
      const { stdout } = await runClient(['history', 'key', '--json', ...at]);
      expect(stdout).to.include('"address"');
      expect(linesIn(pathOf('trail'), 'gap').map(({ reason }) => reason)).to.deep.equal(['altered']);
      expect(linesIn(pathOf('trail'), 'change').filter((line) => 'keys' in line)).to.have.length(1);
      at = await start();
    }
  });

  it('gets no zeros if its file is emptied just before a write', async () => {
    const trail = new TrailDirectory(pathOf('trail'), () => undefined);
    try {
      await trail.disk.list();
      const file = await trail.disk.open('trail-0000000001.jsonl', { create: true });
      await file.write(0, Buffer.from('first\n'));
      await truncate(firstFile());
      await file.write(6, Buffer.from('second\n'));
      await file.close();
      expect(await readFile(firstFile(), 'latin1')).to.equal('second\n');
    } finally {
      await trail.release();
    }
  });

  for (const [directoryMode, fileMode] of [
    [0o2750, 0o640],
    [0o755, 0o600],
    [0o2700, 0o600],
  ] as const)
    it(`has files of mode ${fileMode.toString(8)} in a directory of mode ${directoryMode.toString(8)}`, async () => {
      await mkdir(pathOf('trail'));
      await chmod(pathOf('trail'), directoryMode);
      // The unit for systemd sets this mask.
      const mask = process.umask(0o077);
      try {
        await history('key', ...(await start()));
      } finally {
        process.umask(mask);
      }
      expect(await readdir(pathOf('trail'))).to.have.length(1);
      expect((await stat(firstFile())).mode & 0o777).to.equal(fileMode);
    });

  it('names a client by the URI of a certificate that has no common name', async () => {
    const validity = { notBefore: new Date(Date.now() - 60_000), notAfter: new Date(Date.now() + 3_600_000) };
    const ca = issueCertificate({ commonName: 'CA', usages: 'issuer', names: [], ...validity }, undefined);
    const issuer = { certificate: new X509Certificate(ca.certificate), key: createPrivateKey(ca.key) };
    const uri = 'spiffe://example.org/ns/shop/sa/deploy';
    const names = [
      { kind: 'ip', value: '127.0.0.1' },
      { kind: 'uri', value: uri },
    ] as const;
    const own = issueCertificate(
      { commonName: '', usages: ['server', 'client'], names, ...validity },
      issuer,
    );
    const tls = { ca: pathOf('ca.pem'), cert: pathOf('cert.pem'), key: pathOf('key.pem') };
    await writeFile(tls.ca, ca.certificate);
    await writeFile(tls.cert, own.certificate);
    await writeFile(tls.key, own.key, { mode: 0o600 });
    const at = [...(await start({ tls })), '--ca', tls.ca, '--cert', tls.cert, '--key', tls.key];
    await synod('put', 'key', 'value', ...at);
    const { changes } = await history('key', '--by', uri, ...at);
    expect(changes.map(({ by }) => by?.user)).to.deep.equal([uri]);
  });
});
