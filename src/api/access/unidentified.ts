import { CallError, type CallCode } from '../../rpc/call-error.js';

/** `missing` and `not-logged-in` both mean no credentials, with and without an access file. */
export type CredentialsProblem =
  | 'missing'
  | 'not-logged-in'
  | 'invalid-token'
  | 'outdated-token'
  | 'unknown-user';

/** The error of a client that is no user. The etcd API has another text for each problem. */
export class Unidentified extends CallError {
  constructor(
    readonly problem: CredentialsProblem,
    message: string,
    code: CallCode = 'UNAUTHENTICATED',
  ) {
    super({ code, reason: 'INVALID_CREDENTIALS', message });
  }
}
