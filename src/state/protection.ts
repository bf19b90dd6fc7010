// The marks by which a cluster demands a protection that is only a flag of each process; see api/admin/protection.ts.

import { missingAccessFile, needsAccessFile, type Administration } from './administration.js';

/** What one replica was started without. */
export interface ProtectionGaps {
  readonly lacksAccessFile?: boolean;
  /** It admits any client from another machine over TLS, and its operator has not accepted that. */
  readonly lacksClientCa?: boolean;
}

const missingClientCa =
  'client certificates protect this cluster, and this replica requires none; restart it with --tls-ca FILE, or accept every client with --insecure';

/** Says why a replica must serve no client, and the remedy; empty if it may serve. */
export function missingProtection(administration: Administration, gaps: ProtectionGaps): string {
  if (gaps.lacksAccessFile !== true) return '';
  if (needsAccessFile(administration)) return missingAccessFile;
  const { needsCertificates, isEnabled } = administration.auth;
  return gaps.lacksClientCa === true && needsCertificates === true && !isEnabled ? missingClientCa : '';
}
