import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { issueCertificate } from '../../../src/tls/certificate.js';

/** Writes a certificate for db1.example.com that ends in a few seconds. A replica would not load one that has ended. */
const { certificate, key } = issueCertificate(
  {
    commonName: 'server',
    usages: ['server'],
    names: [{ kind: 'dns', value: 'db1.example.com' }],
    notBefore: new Date(Date.now() - 60_000),
    notAfter: new Date(Date.now() + 10_000),
  },
  {
    certificate: new X509Certificate(readFileSync('tls/ca.crt')),
    key: createPrivateKey(readFileSync('tls/ca.key')),
  },
);
writeFileSync('server.crt', certificate);
writeFileSync('server.key', key);
