import { AccessControl } from '../../api/access/access-control.js';
import type { MethodContext, StreamContext } from '../../api/call/context.js';
import type { StreamHandler } from '../../rpc/handlers.js';
import { KeySet } from '../../state/auth/key-set.js';
import { hashToken, Policy, type User } from '../../api/access/policy.js';
import { StoredUsers } from '../../api/access/stored-users.js';
import type { Tokens } from '../../api/access/tokens.js';
import type { ConnectToGroup } from '../../api/shards/links.js';
import { storeMethods } from '../../api/store-methods.js';
import { MethodTable, type Stub } from '../../api/table.js';
import type { AllGroups, ServiceBackend, VotingBackend } from '../../replica/service-backend.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { withPrefix, type KeyRange } from '../../state/mvcc/key-range.js';

/** The users of a simulated cluster. The token of each is its name. */
export type SimulatedUser = 'application' | 'guest';

/** The guest may read the keys with this prefix, and nothing else. */
export const publicPrefix = 'public/';

const user = (name: SimulatedUser, read: KeyRange[], write: KeyRange[], isAdmin: boolean): User => ({
  ...{ name, isAdmin, tokenHashes: [hashToken(name)] },
  ...{ read: new KeySet(read), write: new KeySet(write) },
});

const policy = new Policy([
  user('application', [withPrefix('')], [withPrefix('')], true),
  user('guest', [withPrefix(publicPrefix)], [], false),
]);

const byFile = new AccessControl({ policy, watch: () => undefined, close: () => undefined });

/** As with a certificate, the name of a user identifies it without a login. */
function byStoredUsers(replica: VotingBackend): AccessControl {
  const tokens: Tokens = {
    areBoundToRevision: false,
    issue: ({ user }) => Promise.resolve(user),
    verifier: (user) => () => ({ user, revision: replica.view().administration.auth.revision }),
  };
  const passwords = { hash: () => Promise.resolve(''), matches: () => Promise.resolve(false) };
  return new AccessControl(undefined, new StoredUsers(replica, tokens, passwords));
}

/** Small enough for slow clients, and for reports of progress between two changes. */
const watches = { progressIntervalMs: 1000, unsentLimitBytes: 600, retainedLimitBytes: 2000 };
/** Streams remain at a replica without a leader for longer than in reality, so that some of them see it install a snapshot. */
const toleratedTimeouts = 60;

/** Share of watch responses that the transport does not accept at once, and the longest time until it does. */
const slowResponses = { share: 0.2, limitMs: 50 } as const;

class ObservedTable extends MethodTable {
  onRequest: ((path: string, request: unknown, context: MethodContext) => void) | undefined;
  /** Called when a call has succeeded, or a stream has opened. */
  onResponse: ((path: string) => void) | undefined;

  override call<Request, Response>(
    stub: Stub<Request, Response>,
    request: Request,
    context: MethodContext,
  ): Promise<Response> {
    this.onRequest?.(stub.path, request, context);
    const response = super.call(stub, request, context);
    response.then(
      () => this.onResponse?.(stub.path),
      () => undefined,
    );
    return response;
  }

  override open<Request, Response>(
    stub: Stub<Request, Response>,
    send: (response: Response, onSent?: () => void) => void,
    context: StreamContext,
  ): StreamHandler<Request> {
    const handler = super.open(stub, send, context);
    this.onResponse?.(stub.path);
    const onMessage = (request: Request): void => {
      this.onRequest?.(stub.path, request, context);
      handler.onMessage(request);
    };
    return { ...handler, onMessage };
  }
}

/** The API of a simulated server: the methods that a real one mounts, with access control. */
export class SimulatedApi {
  readonly table: ObservedTable;
  readonly allGroups: AllGroups | undefined;

  constructor(
    readonly replica: ServiceBackend,
    private readonly clock: Clock,
    private readonly random: Random,
    connectToGroup?: ConnectToGroup,
    enablesAuth = false,
  ) {
    const access = enablesAuth && replica.voting ? byStoredUsers(replica.voting) : byFile;
    const schemes = { clients: 'http', peers: 'http' } as const;
    const etcd = { clock, random, schemes, watches, toleratedTimeouts };
    const { methods, peerMethods, allGroups } = storeMethods({ replica, access, etcd, connectToGroup });
    this.allGroups = allGroups;
    this.table = new ObservedTable([...methods, ...peerMethods], access);
  }

  /** Calls `onSent` when the transport has accepted a response of a stream. */
  accept(onSent: () => void): void {
    const isSlow = this.random.between(0, 1) < slowResponses.share;
    if (isSlow) this.clock.timer(this.random.between(0, slowResponses.limitMs), onSent);
    else void Promise.resolve().then(onSent);
  }
}
