import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { issueCertificate } from '../../../src/tls/certificate.js';

/** Installs a certificate for db1.example.com that ends in a few seconds. A replica would not load one that has ended. */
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
writeFileSync('/etc/synod/tls/server.crt', certificate);
writeFileSync('/etc/synod/tls/server.key', key);
