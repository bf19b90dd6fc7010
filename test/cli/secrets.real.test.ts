import { expect } from 'chai';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { Clerk } from '../../src/index.js';
import { clientFiles } from '../../src/rpc/client-channel.js';
import { forClient, TestAuthority } from '../support/certificates.js';
import { rejection } from '../support/rejection.js';
import { runCommandLine } from './fake-terminal.js';

describe('a secret in the wrong place', () => {
  const authority = new TestAuthority();
  after(() => authority.remove());
  const { ca, identity } = authority.issue('client', forClient);
  const pem = readFileSync(identity.key, 'utf8');
  const secret = pem.split('\n')[1]!.slice(0, 40);
  const config = join(authority.directory, 'synod.yaml');
  writeFileSync(config, `id: 1\npeers: 1=127.0.0.1:7201\ndata-dir: ${authority.directory}/data\n`);
  const check = ['config', 'check', config, '--'];

  it('is not in the error for a file of TLS, nor in its cause', async () => {
    for (const wrong of [
      { key: pem },
      { key: secret },
      { key: Buffer.from(pem) },
      { cert: pem },
      { ca: pem },
    ]) {
      const files = clientFiles({ ca, ...identity, ...(wrong as object) });
      expect(inspect(await rejection(files.refresh(), Error)))
        .to.include('path')
        .and.not.include(secret);
    }
  });

  it('is not in the error for an endpoint', () => {
    expect(() => new Clerk({ endpoints: [`root:${secret}@localhost:1`] })).to.throw('"root:***@localhost:1"');
  });

  const mistakes: [expected: string, commandLine: string[]][] = [
    ['private key', ['get', 'k', '--ca', ca, '--cert', identity.cert, '--key', pem]],
    ['--token-file', ['get', 'k', '--token-file', secret]],
    ['--password-file', ['get', 'k', '--user', 'root', '--password-file', secret]],
    ["'--password'", ['get', 'k', `--password=${secret}`]],
    ['unknown option', ['get', 'k', pem]],
    ['but got 2.', ['get', 'k', '--user', 'root', secret]],
    ['but got 3.', ['get', 'k\r', 'more', secret]],
    ["'--pass'", ['get', 'k', `--pass=${secret}\r`]],
    ['unknown flag', ['etcd', pem]],
    ['--from', ['migrate', '--dry-run', '--from', `http://root:${secret}@localhost:1`]],
    ['simple or jwt', [...check, '--auth-token', secret]],
    ['priv-key', [...check, '--auth-token', `jwt,sign-method=HS256,priv-key=${secret}`]],
    ['option 2', [...check, '--auth-token', `jwt,sign-method=ES256,priv-key=${pem}`]],
  ];
  for (const [expected, commandLine] of mistakes)
    it(`is not in the message of ${commandLine[0]} about ${expected}`, async () => {
      const { exitCode, stderr } = await runCommandLine(commandLine);
      expect(stderr).not.to.include(secret);
      expect(stderr).to.include(expected);
      expect(exitCode).to.equal(64);
    });
});
