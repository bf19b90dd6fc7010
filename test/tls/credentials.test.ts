import { expect } from 'chai';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import { CredentialsError, type CredentialPaths } from '../../src/tls/credentials.js';
import { alternativeNames, peerRoleOf } from '../../src/tls/peer-role.js';
import { expired, forLoopback, forPeer, TestAuthority } from '../support/certificates.js';
import { rejection } from '../support/rejection.js';
import { savedForms } from '../support/saved-text.js';

const readCredentials = (paths: CredentialPaths) => new CredentialFiles(paths).refresh();

describe('certificate files', () => {
  const authority = new TestAuthority();
  after(() => authority.remove());
  const good = authority.issue('good', forLoopback);
  const problemOf = async (paths: CredentialPaths): Promise<string> =>
    (await rejection(readCredentials(paths), CredentialsError)).message.replaceAll(
      `${authority.directory}/`,
      '',
    );

  it('reads a certificate, its key and the CA', async () => {
    const { certificate } = await readCredentials(good);
    expect(certificate?.subject).to.equal('CN=good');
  });

  it('reads them as editors and shells save them', async () => {
    const texts = await Promise.all(
      [good.identity.cert, good.identity.key].map((path) => readFile(path, 'utf8')),
    );
    const [cert, key] = [join(authority.directory, 'saved.crt'), join(authority.directory, 'saved.key')];
    const keyForms = savedForms(texts[1]!);
    for (const [index, [form, bytes]] of savedForms(texts[0]!).entries()) {
      await writeFile(cert, bytes);
      await writeFile(key, keyForms[index]![1]);
      const { certificate } = await readCredentials({ identity: { cert, key }, ca: cert });
      expect(certificate?.subject, form).to.equal('CN=good');
    }
  });

  it('explains what is wrong with a file', async () => {
    const other = authority.issue('other', forLoopback);
    const late = authority.issue('late', { ...forLoopback, ...expired });
    const early = authority.issue('early', { ...forLoopback, notBefore: new Date(Date.now() + 3_600_000) });
    const text = join(authority.directory, 'text');
    await writeFile(text, 'no certificate');
    const damaged = join(authority.directory, 'damaged');
    await writeFile(damaged, '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n');

    const { cert, key } = good.identity;
    expect(await problemOf({ identity: { cert, key: other.identity.key } })).to.equal(
      'other.key: does not match the certificate in good.crt',
    );
    expect(await problemOf(late)).to.match(/^late\.crt: expired on .* GMT$/);
    expect(await problemOf(early)).to.match(/^early\.crt: not valid before .*clock/);
    expect(await problemOf({ identity: { cert: key, key } })).to.match(
      /^good\.key: contains no certificate; expected PEM/,
    );
    expect(await problemOf({ identity: { cert, key: text } })).to.match(
      /^text: contains no usable private key/,
    );
    expect(await problemOf({ ca: damaged })).to.match(/^damaged: a certificate is malformed/);
    expect(await problemOf({ ca: join(authority.directory, 'missing') })).to.match(
      /^missing: cannot be read: ENOENT/,
    );
  });
});

describe('the role of a replica', () => {
  const authority = new TestAuthority();
  after(() => authority.remove());

  it('is in the certificate of a replica only', async () => {
    const roleOf = async (content: Parameters<TestAuthority['issue']>[1]) => {
      const { certificate } = await readCredentials(authority.issue('subject', content));
      return certificate && peerRoleOf(certificate);
    };
    expect(await roleOf(forPeer('prod'))).to.equal('synod://prod/peer');
    expect(await roleOf(forLoopback)).to.equal(undefined);
    const imitation = 'x, URI:synod://prod/peer, DNS:y';
    expect(await roleOf({ names: [{ kind: 'dns', value: imitation }] })).to.equal(undefined);
    expect(await roleOf({ names: [{ kind: 'uri', value: 'synod://prod/peer/x' }] })).to.equal(undefined);
  });

  it('is found beside other names', async () => {
    const names = [...(forLoopback.names ?? []), ...(forPeer('prod').names ?? [])];
    const { certificate } = await readCredentials(authority.issue('both', { ...forPeer(), names }));
    expect(certificate && alternativeNames(certificate)).to.deep.equal([
      'DNS:localhost',
      'IP Address:127.0.0.1',
      'URI:synod://prod/peer',
    ]);
    expect(certificate && peerRoleOf(certificate)).to.equal('synod://prod/peer');
  });
});
