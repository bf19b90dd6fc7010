import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  X509Certificate,
  type KeyObject,
} from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { basename, join } from 'node:path';
import {
  issueCertificate,
  type CertificateContent,
  type IssuedCertificate,
  type Issuer,
  type SubjectName,
} from './certificate.js';
import { alternativeNames, peerRole, peerRoleOf } from './peer-role.js';
import { decodeText } from '../runtime/text.js';

const dayMs = 86_400_000;
/** Machines whose clock is slow accept a new certificate too. */
const clockToleranceMs = 300_000;
const authorityDays = 3650;
/** Part of the role of replicas. One directory serves one cluster, so its authority distinguishes clusters. */
const clusterName = 'synod';
const loopbackHosts = ['localhost', '127.0.0.1', '::1'];

/** The directory contains a file that this authority cannot use or must not replace. */
export class AuthorityError extends Error {
  override readonly name = 'AuthorityError';
}

/** A certificate in the directory. */
export interface CertificateFile {
  /** `ca`, `peer`, `server` or the name of a client. */
  readonly name: string;
  readonly certificate: string;
  readonly key: string;
  /** Host names and addresses, and the role of a replica. */
  readonly names: readonly string[];
  readonly expires: Date;
}

export interface IssueOptions {
  /** `peer`, `server` and names of clients; `ca` renews the certificate of the authority for the same key. */
  readonly names: readonly string[];
  /** Host names and addresses of `server` and `peer`. Default: those of the existing certificates, or loopback. */
  readonly hosts?: readonly string[];
  readonly days: number;
}

/**
 * Issues certificates of the authority in a directory, which is created if it is missing. Existing ones are replaced.
 * @throws AuthorityError, or an error of the file system
 */
export async function issueCertificates(
  directory: string,
  { names, hosts, days }: IssueOptions,
): Promise<readonly CertificateFile[]> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await checkReplaceable(directory, names);
  const { issuer, file } = await openAuthority(directory, names.includes('ca'));
  const issued = file === undefined ? [] : [file];
  for (const name of names.filter((name) => name !== 'ca')) {
    await checkSpelling(directory, name);
    const named = hosts ?? (await previousHosts(directory, name));
    const content = { ...contentOf(name, named), ...validity(days, issuer) };
    issued.push(await writePair(directory, name, issueCertificate(content, issuer)));
  }
  return issued;
}

/** A private key cannot be recovered, so nothing is written unless all files to be replaced are this authority's. */
async function checkReplaceable(directory: string, names: readonly string[]): Promise<void> {
  const authority = await readCertificate(directory, 'ca');
  const keyPath = pathsOf(directory, 'ca').key;
  const keyText = await readIfPresent(keyPath);
  if (keyText === undefined && authority !== undefined)
    throw new AuthorityError(`${keyPath} is missing; issue certificates on the machine that has the CA key`);
  const authorityKey = keyText === undefined ? undefined : createPublicKey(keyText);
  for (const name of names) {
    const [existing, paths] = [await readCertificate(directory, name), pathsOf(directory, name)];
    if (name === 'ca') {
      if (existing === undefined || authorityKey === undefined) continue;
      if (existing.subject !== `CN=${authorityName(authorityKey)}`)
        throw new AuthorityError(
          `${paths.certificate} was not issued by this command; renew it where it was issued`,
        );
    } else if (existing === undefined) {
      if ((await readIfPresent(paths.key)) !== undefined)
        throw new AuthorityError(`${paths.key} has no certificate; remove it if it is not needed`);
    } else if (authorityKey === undefined || !existing.verify(authorityKey))
      throw new AuthorityError(`${paths.certificate} was not issued by the CA in this directory`);
  }
}

/** On a file system that ignores case, as that of macOS, the name `CA` would replace the key of the authority. */
async function checkSpelling(directory: string, name: string): Promise<void> {
  const path = pathsOf(directory, name).certificate;
  const existing = await stat(path, { bigint: true }).catch(() => undefined);
  if (existing === undefined) return;
  const file = basename(path);
  for (const other of await readdir(directory)) {
    if (other === file || other.toLowerCase() !== file.toLowerCase()) continue;
    const { ino } = await stat(join(directory, other), { bigint: true });
    if (ino === existing.ino)
      throw new AuthorityError(`${path} is the same file as ${other}; choose another name`);
  }
}

/** Opens or creates the authority. `file` is set if its certificate is new. */
async function openAuthority(
  directory: string,
  renew: boolean,
): Promise<{ readonly issuer: Issuer; readonly file: CertificateFile | undefined }> {
  const certificate = await readCertificate(directory, 'ca');
  const paths = pathsOf(directory, 'ca');
  const keyText = await readIfPresent(paths.key);
  const key = keyText === undefined ? undefined : createPrivateKey(keyText);
  if (certificate !== undefined && key !== undefined && !renew)
    return { issuer: { certificate, key }, file: undefined };
  const pair =
    key === undefined
      ? generateKeyPairSync('ec', { namedCurve: 'P-256' })
      : { privateKey: key, publicKey: createPublicKey(key) };
  const content: CertificateContent = {
    commonName: authorityName(pair.publicKey),
    usages: 'issuer',
    names: [],
    ...validity(authorityDays),
  };
  const issued = issueCertificate(content, undefined, pair);
  const file = await writePair(directory, 'ca', issued);
  return { issuer: { certificate: new X509Certificate(issued.certificate), key: pair.privateKey }, file };
}

/** Differs between authorities, and stays when the certificate is renewed. */
const authorityName = (key: KeyObject): string =>
  `Synod CA ${createHash('sha256')
    .update(key.export({ type: 'spki', format: 'der' }))
    .digest('hex')
    .slice(0, 8)}`;

/** No certificate outlives that of its issuer. */
function validity(days: number, issuer?: Issuer): Pick<CertificateContent, 'notBefore' | 'notAfter'> {
  const nowMs = Date.now();
  const endMs = issuer === undefined ? Infinity : Date.parse(issuer.certificate.validTo);
  return {
    notBefore: new Date(nowMs - clockToleranceMs),
    notAfter: new Date(Math.min(nowMs + days * dayMs, endMs)),
  };
}

function contentOf(
  name: string,
  hosts: readonly string[],
): Pick<CertificateContent, 'commonName' | 'usages' | 'names'> {
  switch (name) {
    case 'peer':
      return {
        commonName: name,
        usages: ['server', 'client'],
        // `synod serve` checks the role. `synod etcd`, like etcd, checks the host that it has dialled.
        names: [{ kind: 'uri', value: peerRole(clusterName) }, ...hosts.map(hostName)],
      };
    case 'server':
      return { commonName: name, usages: ['server'], names: hosts.map(hostName) };
    default:
      return { commonName: name, usages: ['client'], names: [] };
  }
}

const hostName = (host: string): SubjectName => ({ kind: isIP(host) === 0 ? 'dns' : 'ip', value: host });

/** The peer certificates of earlier releases have no hosts, so their renewal takes those of the server. */
async function previousHosts(directory: string, name: string): Promise<readonly string[]> {
  for (const source of name === 'peer' ? [name, 'server'] : [name]) {
    const existing = await readCertificate(directory, source);
    if (existing === undefined) continue;
    const hosts = valuesOf(existing).filter((value) => value !== peerRoleOf(existing));
    if (hosts.length > 0) return hosts;
  }
  return loopbackHosts;
}

/** The alternative names without their kinds. */
const valuesOf = (certificate: X509Certificate): readonly string[] =>
  alternativeNames(certificate).map((name) => name.slice(name.indexOf(':') + 1));

const pathsOf = (directory: string, name: string) => ({
  certificate: join(directory, `${name}.crt`),
  key: join(directory, `${name}.key`),
});

async function readCertificate(directory: string, name: string): Promise<X509Certificate | undefined> {
  const path = pathsOf(directory, name).certificate;
  const text = await readIfPresent(path);
  if (text === undefined) return undefined;
  try {
    return new X509Certificate(text);
  } catch {
    throw new AuthorityError(`${path} is not a certificate`);
  }
}

async function readIfPresent(path: string): Promise<string | undefined> {
  try {
    return decodeText(await readFile(path));
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
}

/** Replaces each file atomically. Replicas take the two when they match. */
async function writePair(
  directory: string,
  name: string,
  issued: IssuedCertificate,
): Promise<CertificateFile> {
  const paths = pathsOf(directory, name);
  // Both are written first, so that a full disk leaves the old pair as it is.
  await writeDraft(paths.certificate, issued.certificate, 0o644);
  await writeDraft(paths.key, issued.key, 0o600);
  // An interruption must leave what the next run accepts: the CA's key alone, or another certificate alone.
  const order = name === 'ca' ? [paths.key, paths.certificate] : [paths.certificate, paths.key];
  for (const path of order) await rename(draftOf(path), path);
  const certificate = new X509Certificate(issued.certificate);
  return { name, ...paths, names: valuesOf(certificate), expires: new Date(certificate.validTo) };
}

const draftOf = (path: string): string => `${path}.new`;

async function writeDraft(path: string, content: string, mode: number): Promise<void> {
  const temporary = draftOf(path);
  // Left by an interrupted run. The file is created exclusively, so that it has this mode.
  await rm(temporary, { force: true });
  await writeFile(temporary, content, { mode, flag: 'wx', flush: true });
}
