/**
 * Admits the calls of a method. The users are part of the replicated state, and the state of this replica can be behind: it can lack
 * the command that enabled Auth, or withdrew a role. A check against it therefore holds only for a response from that same state. Each
 * call is checked before its request is decoded, and again as `Recheck` describes (R23).
 */
import { CallError } from '../../rpc/call-error.js';
import type { SendReply, StreamHandler } from '../../rpc/handlers.js';
import { loginKey, requestedCluster } from '../../rpc/metadata.js';
import { requiresLeader } from '../etcd/leader-requirement.js';
import type { Encode, Method, MethodContext, Recheck, StreamContext } from '../method.js';
import { noState, type AccessControl } from './access-control.js';

type Of<Kind extends Method['kind']> = Extract<Method, { readonly kind: Kind }>;

const defaultRechecks = { keys: 'by-caller', user: 'before-response', admin: 'after-barrier' } as const;

/** Clients retry after this code, and are then checked. Requests on the stream can have been executed. */
const authEnabled = (): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'UNKNOWN',
    message: 'authentication was enabled after this stream was opened',
  });

/** Rejects a client without the permission for a method. */
export function guarded(method: Method, access: AccessControl): Method {
  if (method.permission === 'none') return method;
  const guard = new Guard(method, method.recheck ?? defaultRechecks[method.permission], access);
  switch (method.kind) {
    case 'unary':
      return { ...method, handle: guard.unary(method) };
    case 'response-stream':
      return { ...method, handle: (request, context) => guard.responses(method, request, context) };
    case 'duplex':
      return { ...method, open: (send, context) => guard.duplex(method, send, context) };
  }
}

class Guard {
  constructor(
    private readonly method: Method,
    private readonly recheck: Recheck,
    private readonly access: AccessControl,
  ) {}

  unary(method: Of<'unary'>): Of<'unary'>['handle'] {
    const { access, recheck } = this;
    const handle: typeof method.handle = async (request, context) => {
      const admitted = this.#admit(context);
      const response = await method.handle(request, admitted instanceof Promise ? await admitted : admitted);
      if (recheck === 'before-response' && access.dependsOnLog(context)) this.#check(context);
      return response;
    };
    if (recheck !== 'by-caller') return handle;
    return (request, context) => (access.isOn || !access.hasState ? handle : method.handle)(request, context);
  }

  async *responses(
    method: Of<'response-stream'>,
    request: Buffer,
    context: MethodContext,
  ): AsyncGenerator<Uint8Array> {
    const { access } = this;
    const admitted = await this.#admit(context);
    let isFirst = true;
    for await (const response of method.handle(request, admitted)) {
      if (admitted.rights === undefined && access.isOn) {
        // A client that has no user learns that at once.
        this.#check(context);
        throw authEnabled();
      }
      // A token may expire during a long response.
      if (isFirst && access.dependsOnLog(context)) this.#check(context);
      isFirst = false;
      yield response;
    }
  }

  duplex(method: Of<'duplex'>, send: SendReply<Encode>, context: StreamContext): StreamHandler<Buffer> {
    const { access } = this;
    const open = (): StreamHandler<Buffer> => this.#open(method, send, context);
    if (!access.hasState) return openLater(this.#untilState(context), context, open);
    if (access.isOn && access.dependsOnLog(context))
      return openLater(this.#translated(access.catchUp(context)), context, open);
    return open();
  }

  /** Watch and Pipeline report a refusal in the response to each request, and stay open unless the client can log in again. */
  #open(method: Of<'duplex'>, send: SendReply<Encode>, context: StreamContext): StreamHandler<Buffer> {
    const { access } = this;
    // Auth can also be disabled while the stream is open, and enabled again.
    let wasUnchecked = !access.isOn;
    const sendUnlessEnabled: SendReply<Encode> = (response, onSent) => {
      const { isOn } = access;
      wasUnchecked ||= !isOn;
      if (!(isOn && wasUnchecked)) send(response, onSent);
      // The handler can be in the middle of a delivery, and its end removes its watches.
      else void Promise.resolve().then(() => context.end(authEnabled()));
    };
    const handler = method.open(
      sendUnlessEnabled,
      method.permission === 'keys' ? context : this.#check(context),
    );
    const canLogIn = context.metadata.get(loginKey) !== undefined;
    const onMessage = (message: Buffer): void => {
      wasUnchecked ||= !access.isOn;
      if (canLogIn) this.#check(context);
      handler.onMessage(message);
    };
    return { ...handler, onMessage };
  }

  /** Returns the context for the handler, without a promise if nothing is to be waited for. */
  #admit(context: MethodContext): MethodContext | Promise<MethodContext> {
    const { access } = this;
    if (!access.hasState) return this.#untilState(context).then(() => this.#check(context));
    const admitted = this.#checkOrCatchUp(context);
    if (this.recheck !== 'after-barrier' || !access.dependsOnLog(context)) return admitted;
    return Promise.resolve(admitted)
      .then(() => this.#translated(access.barrier(context, this.method.waitsForLeader === true)))
      .then(() => this.#check(context));
  }

  /** The client may just have logged in at a replica that is further ahead. */
  #checkOrCatchUp(context: MethodContext): MethodContext | Promise<MethodContext> {
    try {
      return this.#check(context);
    } catch (error) {
      if (!this.access.dependsOnLog(context)) throw error;
      return this.#translated(this.access.catchUp(context)).then(() => this.#check(context));
    }
  }

  /** A new member can need minutes to fetch the state, so a client that asks for its status gets an error at once. */
  #untilState(context: MethodContext): Promise<void> {
    if (this.method.permission === 'user') return Promise.reject(noState());
    // These clients try another replica by themselves.
    const failsOver = requiresLeader(context) || requestedCluster(context.metadata) !== undefined;
    return this.#translated(this.access.barrier(context, !failsOver));
  }

  /** Checks the client against the present state, and adds its rights to the context. */
  #check<Context extends MethodContext>(context: Context): Context {
    const { path, permission, toError } = this.method;
    if (!this.access.isOn) return context;
    const rights = this.access.rightsOf(context);
    try {
      rights.checkMethod(path, permission === 'admin' ? 'admin' : 'user');
    } catch (error) {
      throw toError?.(error) ?? error;
    }
    return { rights, ...context };
  }

  #translated(waiting: Promise<void>): Promise<void> {
    return waiting.catch((error: unknown) => {
      throw this.method.toError?.(error) ?? error;
    });
  }
}

/** Holds the messages of a stream back until `ready` resolves. */
function openLater(
  ready: Promise<void>,
  { flow, signal, end }: StreamContext,
  open: () => StreamHandler<Buffer>,
): StreamHandler<Buffer> {
  const held: Buffer[] = [];
  let handler: StreamHandler<Buffer> | undefined;
  flow?.pause();
  const opened = ready
    .then(() => {
      if (signal.aborted) return;
      flow?.resume();
      handler = open();
      for (const message of held.splice(0)) handler.onMessage(message);
    })
    .catch(end);
  return {
    onMessage: (message) => (handler === undefined ? void held.push(message) : handler.onMessage(message)),
    onHalfClose: () => opened.then(() => handler?.onHalfClose()),
    onEnd: (error) => handler?.onEnd?.(error),
  };
}
