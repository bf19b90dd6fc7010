import type {
  AuthenticateRequest,
  AuthenticateResponse,
  AuthStatusResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { authErrors, notOffered } from './errors.js';
import { Headers } from './header.js';

/**
 * The service `etcdserverpb.Auth`, without its transport. Users and roles are in the access file of the replicas, and cannot be
 * changed by clients.
 */
export class AuthApi {
  readonly #headers: Headers;

  /** @param isUserToken whether a token belongs to a user; undefined without access control */
  constructor(
    backend: Pick<ServiceBackend, 'identity' | 'view'>,
    private readonly isUserToken: ((name: string, token: string) => boolean) | undefined,
  ) {
    this.#headers = new Headers(backend);
  }

  status(): AuthStatusResponse {
    return { header: this.#headers.current, enabled: this.isUserToken !== undefined, authRevision: 0n };
  }

  /** The password of a user is its token. Clients send it with each call from then on. */
  authenticate({ name, password }: AuthenticateRequest): AuthenticateResponse {
    if (this.isUserToken === undefined) throw authErrors.notEnabled();
    if (!this.isUserToken(name, password)) throw authErrors.wrongPassword();
    return { header: this.#headers.current, token: password };
  }

  /** Answers every other method. */
  refuse(): never {
    throw notOffered('users and roles are managed in the access file of each replica; see docs/security.md');
  }
}
