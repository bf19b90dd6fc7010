import type { RequestMetadata } from '../../grpc-server/call.js';
import { CallError, FinalError } from '../../rpc/call-error.js';
import { certificateName } from '../../rpc/certificate-name.js';
import { loginKey } from '../../rpc/metadata.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Administration } from '../../state/administration.js';
import { missingProtection, type ProtectionGaps } from '../../state/protection.js';
import { everyKey } from '../../state/mvcc/key-range.js';
import type { AccessFile } from './access-file.js';
import type { Policy, User } from './policy.js';
import { Rights } from './rights.js';
import { storedName, type StoredUsers } from './stored-users.js';
import { Unidentified } from './unidentified.js';

/** The parts of a call that identify its client. */
export interface Credentials {
  readonly metadata: RequestMetadata;
  readonly connection: object;
}

type WaitingCall = Credentials & { readonly signal: CancelSignal };

type Identify = () => User | CallError;

const tokenOf = ({ metadata }: Credentials): string | undefined =>
  (metadata.get('token') ?? metadata.get('authorization'))?.replace(/^Bearer +/i, '');

/** Where the user of a token is found. Who that is, and whether the token is still valid, is decided at each use. */
interface TokenLookup {
  /** The version of the access file in which `ofFile` was looked up. */
  policy: Policy | undefined;
  ofFile: User | undefined;
  findStored: (() => User | undefined) | undefined;
}

const rememberedTokens = 4096;

const notExecuted = (reason: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: `not executed: ${reason}` });

export const noState = (): CallError =>
  notExecuted('this replica has not received the state of the cluster yet');

/** Decides who may do what, by the access file and by the users of the Auth API. */
export class AccessControl {
  /** Tokens that were valid, so that their next calls need no hash and no check of a signature. */
  readonly #lookups = new Map<string, TokenLookup>();

  constructor(
    readonly file:
      | (Pick<AccessFile, 'policy' | 'watch' | 'close'> & Partial<Pick<AccessFile, 'hash' | 'isOutdated'>>)
      | undefined,
    readonly stored?: StoredUsers,
    private readonly usesCertificates = true,
    private readonly cluster: { readonly administration: Administration } | undefined = stored?.replica,
    private readonly gaps: ProtectionGaps = { lacksAccessFile: file === undefined },
  ) {}

  /** While false, every client may do everything. */
  get isOn(): boolean {
    return this.file !== undefined || this.stored?.auth.isEnabled === true || this.refusesAll;
  }

  /** Whether the replica lacks a protection that the cluster demands. No client is a user then. */
  get refusesAll(): boolean {
    return this.#missingProtection !== '';
  }

  /** The error for that. Clients then try another replica. */
  refusal(): CallError {
    return new FinalError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: this.#missingProtection });
  }

  get #missingProtection(): string {
    return this.cluster === undefined ? '' : missingProtection(this.cluster.administration, this.gaps);
  }

  /** While false, the replica cannot know whether Auth is enabled, and admits no client. An access file needs no state. */
  get hasState(): boolean {
    return this.file !== undefined || this.stored?.replica.hasState !== false;
  }

  /** Returns the user with its present rights, or the error of a client that is none; undefined unless `isOn`. */
  userOf(credentials: Credentials): User | CallError | undefined {
    return this.isOn ? this.#identifier(credentials)() : undefined;
  }

  /** Whether a client may learn the name of any key. */
  readsAllKeys(credentials: Credentials): boolean {
    const user = this.hasState ? this.userOf(credentials) : noState();
    return user === undefined || (!(user instanceof CallError) && user.read.covers(everyKey));
  }

  /** Returns the rights of the client of one call or stream. They can change while a stream is open. */
  rightsOf(credentials: Credentials): Rights {
    const identify = this.#identifier(credentials);
    const recall = (known: User): User | undefined =>
      this.refusesAll ? undefined : this.stored?.recall(known);
    return new Rights(() => {
      const user = identify();
      if (user instanceof CallError) throw user;
      return user;
    }, recall);
  }

  /** Whether a decision about this client can differ once the replica has applied more of the log. */
  dependsOnLog(credentials: Credentials): boolean {
    const { file, stored } = this;
    if (file === undefined || stored === undefined) return stored !== undefined;
    const token = tokenOf(credentials);
    if (token !== undefined)
      return token.includes('.') && this.#inFile(token, this.#lookupOf(token)) === undefined;
    const name = certificateName(credentials.connection);
    return name !== undefined && file.policy.userNamed(name) === undefined;
  }

  /** Waits for the logins and changes that other replicas have acknowledged. Without a leader, the local state has to do. */
  async catchUp({ signal, connection }: WaitingCall): Promise<void> {
    const replica = this.stored?.replica;
    if (replica?.hasLeader === true) await replica.frontend.read(false, { signal, client: connection });
  }

  /** As `catchUp`, but the local state does not do. @throws CallError */
  async barrier({ signal, connection }: WaitingCall, waitsForLeader: boolean): Promise<void> {
    const replica = this.stored?.replica;
    if (replica?.hasLeader === false && !waitsForLeader)
      throw notExecuted('this replica has no contact with a majority of the voters');
    await replica?.frontend.read(false, { signal, client: connection, waitsForLeader });
    if (!this.hasState) throw noState();
  }

  /** A token takes precedence over a certificate. */
  #identifier(credentials: Credentials): Identify {
    const token = tokenOf(credentials);
    const find =
      token === undefined ? () => this.#byCertificate(credentials) : this.#byToken(token, credentials);
    const hasPassword = credentials.metadata.get(loginKey) !== undefined;
    return () => {
      if (this.refusesAll) return this.refusal();
      const user = find();
      if (
        hasPassword &&
        (token === undefined || user instanceof CallError || user.stored?.isOutdated === true)
      )
        return new Unidentified('invalid-token', 'invalid auth token', 'UNAVAILABLE');
      if (user instanceof CallError || !this.#isInBoth(user)) return user;
      return new Unidentified(
        'unknown-user',
        `user ${JSON.stringify(user.name)} exists in both the access file and the cluster`,
      );
    };
  }

  #isInBoth({ name }: User): boolean {
    const users = this.stored?.auth.users;
    if (users === undefined || users.size === 0) return false;
    return this.file?.policy.userNamed(name) !== undefined && users.has(storedName(name));
  }

  #byToken(token: string, { metadata }: Credentials): Identify {
    // Only the tokens of logins may omit the scheme of this header.
    const hasScheme = metadata.get('token') !== undefined || metadata.get('authorization') !== token;
    const lookup = this.#lookupOf(token);
    return () => {
      const user =
        (hasScheme ? this.#inFile(token, lookup) : undefined) ??
        (lookup.findStored ??= this.stored?.finderOf(token))?.();
      if (user === undefined) {
        this.#lookups.delete(token);
        return new Unidentified('invalid-token', 'invalid token');
      }
      if (this.#lookups.set(token, lookup).size > rememberedTokens) this.#lookups.clear();
      return user;
    };
  }

  #lookupOf(token: string): TokenLookup {
    return this.#lookups.get(token) ?? { policy: undefined, ofFile: undefined, findStored: undefined };
  }

  #inFile(token: string, lookup: TokenLookup): User | undefined {
    if (lookup.policy !== this.file?.policy) {
      lookup.policy = this.file?.policy;
      lookup.ofFile = lookup.policy?.userWithToken(token);
    }
    return lookup.ofFile;
  }

  #byCertificate({ connection }: Credentials): User | CallError {
    const { file, stored } = this;
    const name = this.usesCertificates ? certificateName(connection) : undefined;
    if (name === undefined)
      return file === undefined
        ? new Unidentified('not-logged-in', 'a user and a password, or a client certificate, are required')
        : new Unidentified('missing', 'a token or a client certificate is required');
    const ofFile = file?.policy.userNamed(name);
    if (ofFile !== undefined) return ofFile;
    if (stored !== undefined && (file === undefined || stored.auth.users.has(storedName(name))))
      return stored.userNamed(storedName(name));
    return new Unidentified(
      'unknown-user',
      `user ${JSON.stringify(name)} of the client certificate does not exist`,
    );
  }
}
