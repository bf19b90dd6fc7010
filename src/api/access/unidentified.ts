import { CallError } from '../../rpc/call-error.js';

export type CredentialsProblem = 'missing' | 'invalid-token' | 'unknown-user';

/** The error of a client that is no user. The etcd API has another text for each problem. */
export class Unidentified extends CallError {
  constructor(
    readonly problem: CredentialsProblem,
    message: string,
  ) {
    super({ code: 'UNAUTHENTICATED', reason: 'INVALID_CREDENTIALS', message });
  }
}
