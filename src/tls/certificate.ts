import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import {
  AlgorithmIdentifier,
  AttributeTypeAndValue,
  AttributeValue,
  AuthorityKeyIdentifier,
  BasicConstraints,
  Certificate,
  ExtendedKeyUsage,
  Extension,
  Extensions,
  GeneralName,
  id_ce_authorityKeyIdentifier,
  id_ce_basicConstraints,
  id_ce_extKeyUsage,
  id_ce_keyUsage,
  id_ce_subjectAltName,
  id_ce_subjectKeyIdentifier,
  id_kp_clientAuth,
  id_kp_serverAuth,
  KeyIdentifier,
  KeyUsage,
  KeyUsageFlags,
  Name,
  RelativeDistinguishedName,
  SubjectAlternativeName,
  SubjectKeyIdentifier,
  SubjectPublicKeyInfo,
  TBSCertificate,
  Validity,
  Version,
} from '@peculiar/asn1-x509';
import {
  createHash,
  generateKeyPairSync,
  randomBytes,
  sign,
  type KeyObject,
  type X509Certificate,
} from 'node:crypto';

export interface CertificateContent {
  readonly commonName: string;
  /** What the certificate proves: the end of a connection that accepts it, the end that opens it, or an issuer of certificates. */
  readonly usages: readonly ('server' | 'client')[] | 'issuer';
  /** For an issuer: the levels of intermediate issuers that it allows below it. Default: 0. */
  readonly pathLength?: number;
  /** The names of the subject beside `commonName`, which servers and clients compare. */
  readonly names: readonly SubjectName[];
  readonly notBefore: Date;
  readonly notAfter: Date;
}

export interface SubjectName {
  readonly kind: 'dns' | 'ip' | 'uri';
  readonly value: string;
}

export interface Issuer {
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
}

/** In PEM. */
export interface IssuedCertificate {
  readonly certificate: string;
  readonly key: string;
}

const ecdsaWithSha256 = '1.2.840.10045.4.3.2';
const commonNameType = '2.5.4.3';

/**
 * Issues a certificate for a new key, or for `key`.
 * @param issuer undefined for a certificate that signs itself
 */
export function issueCertificate(
  content: CertificateContent,
  issuer: Issuer | undefined,
  key = generateKeyPairSync('ec', { namedCurve: 'P-256' }),
): IssuedCertificate {
  const subjectKey = AsnConvert.parse(
    key.publicKey.export({ type: 'spki', format: 'der' }),
    SubjectPublicKeyInfo,
  );
  const subject = nameOf(content.commonName);
  const parent = issuer && AsnConvert.parse(issuer.certificate.raw, Certificate).tbsCertificate;
  const signature = new AlgorithmIdentifier({ algorithm: ecdsaWithSha256 });
  const tbsCertificate = new TBSCertificate({
    version: Version.v3,
    serialNumber: serialNumber(),
    signature,
    issuer: parent?.subject ?? subject,
    validity: new Validity(content),
    subject,
    subjectPublicKeyInfo: subjectKey,
    extensions: new Extensions(
      extensionsOf(
        content,
        keyIdentifier(subjectKey),
        keyIdentifier(parent?.subjectPublicKeyInfo ?? subjectKey),
      ),
    ),
  });
  const signer = issuer?.key ?? key.privateKey;
  const certificate = new Certificate({
    tbsCertificate,
    signatureAlgorithm: signature,
    signatureValue: arrayBuffer(sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), signer)),
  });
  return {
    certificate: pem(Buffer.from(AsnConvert.serialize(certificate))),
    key: key.privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}

const nameOf = (commonName: string): Name =>
  new Name([
    new RelativeDistinguishedName([
      new AttributeTypeAndValue({
        type: commonNameType,
        value: new AttributeValue({ utf8String: commonName }),
      }),
    ]),
  ]);

/** A positive number of 16 bytes. */
function serialNumber(): ArrayBuffer {
  const bytes = randomBytes(16);
  bytes.writeUInt8((bytes.readUInt8(0) & 0x3f) | 0x40, 0);
  return arrayBuffer(bytes);
}

/** The first method of RFC 5280, section 4.2.1.2. */
const keyIdentifier = ({ subjectPublicKey }: SubjectPublicKeyInfo): ArrayBuffer =>
  arrayBuffer(createHash('sha1').update(Buffer.from(subjectPublicKey)).digest());

function extensionsOf(
  { usages, names, pathLength = 0 }: CertificateContent,
  subjectKeyId: ArrayBuffer,
  issuerKeyId: ArrayBuffer,
): Extension[] {
  const isIssuer = usages === 'issuer';
  const keyUsage = isIssuer
    ? KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign
    : KeyUsageFlags.digitalSignature;
  const constraints = new BasicConstraints(isIssuer ? { cA: true, pathLenConstraint: pathLength } : {});
  const extensions = [
    extension(id_ce_basicConstraints, constraints, true),
    extension(id_ce_keyUsage, new KeyUsage(keyUsage), true),
    extension(id_ce_subjectKeyIdentifier, new SubjectKeyIdentifier(subjectKeyId)),
    extension(
      id_ce_authorityKeyIdentifier,
      new AuthorityKeyIdentifier({ keyIdentifier: new KeyIdentifier(issuerKeyId) }),
    ),
  ];
  if (!isIssuer) {
    const purposes = usages.map((usage) => (usage === 'server' ? id_kp_serverAuth : id_kp_clientAuth));
    extensions.push(extension(id_ce_extKeyUsage, new ExtendedKeyUsage(purposes)));
  }
  if (names.length > 0)
    extensions.push(extension(id_ce_subjectAltName, new SubjectAlternativeName(names.map(generalName))));
  return extensions;
}

const extension = (extnID: string, value: object, critical = false): Extension =>
  new Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });

function generalName({ kind, value }: SubjectName): GeneralName {
  if (kind === 'dns') return new GeneralName({ dNSName: value });
  return new GeneralName(kind === 'ip' ? { iPAddress: value } : { uniformResourceIdentifier: value });
}

const arrayBuffer = (bytes: Uint8Array): ArrayBuffer => Uint8Array.from(bytes).buffer;

function pem(der: Buffer): string {
  const lines = der.toString('base64').match(/.{1,64}/g) ?? [];
  return ['-----BEGIN CERTIFICATE-----', ...lines, '-----END CERTIFICATE-----', ''].join('\n');
}
