import { AsnConvert } from '@peculiar/asn1-schema';
import { Certificate, Extensions, type Extension } from '@peculiar/asn1-x509';
import { createPrivateKey, sign, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { issueCertificate, type CertificateContent, type Issuer } from '../../src/tls/certificate.js';
import type { CredentialPaths } from '../../src/tls/credentials.js';
import { peerRole } from '../../src/tls/peer-role.js';

const dayMs = 86_400_000;
const daysFromNow = (days: number): Date => new Date(Date.now() + days * dayMs);

type Content = Partial<Omit<CertificateContent, 'commonName'>>;

export const forLoopback: Content = {
  usages: ['server'],
  names: [
    { kind: 'dns', value: 'localhost' },
    { kind: 'ip', value: '127.0.0.1' },
  ],
};
export const forClient: Content = { usages: ['client'] };
export const forPeer = (cluster = 'synod'): Content => ({
  usages: ['server', 'client'],
  names: [{ kind: 'uri', value: peerRole(cluster) }],
});
export const expired: Content = { notBefore: daysFromNow(-3), notAfter: daysFromNow(-1) };

/** A certificate authority with files in a temporary directory. */
export class TestAuthority {
  readonly directory = mkdtempSync(join(tmpdir(), 'synod-tls-'));
  readonly ca = join(this.directory, 'ca.crt');
  private readonly issuer: Issuer;
  /** What follows each certificate that an intermediate authority issues. */
  private readonly chain: string;

  /** @param parent makes it an intermediate authority */
  constructor(name = 'Test CA', content: Content = {}, parent?: TestAuthority) {
    const { certificate, key } = issueCertificate(
      { ...defaults, commonName: name, usages: 'issuer', ...content },
      parent?.issuer,
    );
    this.chain = parent === undefined ? '' : certificate + parent.chain;
    writeFileSync(this.ca, certificate);
    this.issuer = { certificate: new X509Certificate(certificate), key: createPrivateKey(key) };
  }

  /** Writes `name.crt` and `name.key`, also over earlier ones. */
  issue(name: string, content: Content): Required<CredentialPaths> {
    const { certificate, key } = issueCertificate({ ...defaults, commonName: name, ...content }, this.issuer);
    const [cert, keyFile] = [join(this.directory, `${name}.crt`), join(this.directory, `${name}.key`)];
    writeFileSync(cert, certificate + this.chain);
    writeFileSync(keyFile, key);
    return { identity: { cert, key: keyFile }, ca: this.ca };
  }

  /** As `issue`, with extensions that Synod itself never writes. */
  issueAltered(
    name: string,
    content: Content,
    alter: (extensions: Extension[]) => Extension[],
  ): Required<CredentialPaths> {
    const paths = this.issue(name, content);
    const { raw } = new X509Certificate(readFileSync(paths.identity.cert));
    const { tbsCertificate, signatureAlgorithm } = AsnConvert.parse(raw, Certificate);
    tbsCertificate.extensions = new Extensions(alter([...tbsCertificate.extensions!]));
    const signature = sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), this.issuer.key);
    const signatureValue = Uint8Array.from(signature).buffer;
    const altered = AsnConvert.serialize(
      new Certificate({ tbsCertificate, signatureAlgorithm, signatureValue }),
    );
    writeFileSync(paths.identity.cert, new X509Certificate(Buffer.from(altered)).toString() + this.chain);
    return paths;
  }

  remove(): Promise<void> {
    return rm(this.directory, { recursive: true });
  }
}

const defaults = {
  usages: ['client'],
  names: [],
  notBefore: daysFromNow(-2),
  notAfter: daysFromNow(1),
} as const;
