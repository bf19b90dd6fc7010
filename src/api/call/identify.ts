/**
 * Identifies the client of a call. The users are part of the replicated state, and the state of this replica can be behind: it can lack
 * the command that enabled Auth, or withdrew a role. A check against it therefore holds only for a response from that same state. Each
 * call is checked before its request is decoded, and again as `Recheck` describes (R23).
 */
import { type CallError, FinalError } from '../../rpc/call-error.js';
import type { SendReply, StreamHandler } from '../../rpc/handlers.js';
import { loginKey } from '../../rpc/metadata.js';
import { noState, type AccessControl } from '../access/access-control.js';
import type { User } from '../access/policy.js';
import type { DuplexCall, Handler, Method } from './method.js';
import { rightsOf, type Call } from './call.js';
import type { EncodeStreamed, Recheck, Reply, StreamContext } from './context.js';

type Next<Kind> = Extract<Handler<Buffer>, { readonly kind: Kind }>;

const defaultRechecks = { keys: 'by-task', user: 'before-response', admin: 'after-barrier' } as const;

/** Clients retry after this code, and are then checked. Requests on the stream can have been executed. */
const authEnabled = (): CallError =>
  new FinalError({
    code: 'UNAVAILABLE',
    reason: 'UNKNOWN',
    message: 'authentication was enabled after this stream was opened',
  });

/** The stage that rejects a client without the permission for a method. */
export function identify(
  method: Method,
  access: AccessControl | undefined,
  next: Handler<Buffer>,
): Handler<Buffer> {
  if (access === undefined || method.permission === 'none') return next;
  const recheck = method.recheck ?? defaultRechecks[method.permission];
  switch (next.kind) {
    case 'unary': {
      const handle = recheck === 'before-response' ? checkedAgain(access, next) : next.handle.bind(next);
      return { kind: next.kind, handle: admitting(access, recheck, handle) };
    }
    case 'response-stream':
      return { kind: next.kind, handle: checkedResponses(access, recheck, next) };
    case 'duplex':
      return {
        kind: next.kind,
        open(send, call) {
          const open = (): StreamHandler<Buffer> => openChecked(access, next, send, call);
          if (!access.hasState) return openLater(untilState(access, call), call, open);
          return access.isOn && access.dependsOnLog(call)
            ? openLater(access.catchUp(call), call, open)
            : open();
        },
      };
  }
}

/** Checks the client against the present state. Returns undefined while every client may do everything. */
function checkClient(call: Call): User | undefined {
  const { path, permission, explainsRefusal } = call.method;
  if (explainsRefusal === true && call.access?.refusesAll === true) return undefined;
  const user = rightsOf(call)?.checkMethod(path, permission === 'admin' ? 'admin' : 'user');
  if (user !== undefined) call.user = user.name;
  return user;
}

type Step<Response> = (request: Buffer, call: Call) => Promise<Response>;

/** Calls `next` in the turn of the last check. */
function admitting<Response>(access: AccessControl, recheck: Recheck, next: Step<Response>): Step<Response> {
  const after = async (
    wait: Promise<void>,
    step: Step<Response>,
    request: Buffer,
    call: Call,
  ): Promise<Response> => {
    await wait;
    checkClient(call);
    return step(request, call);
  };
  const afterBarrier: Step<Response> = (request, call) =>
    access.dependsOnLog(call)
      ? after(access.barrier(call, call.method.waitsForLeader === true), next, request, call)
      : next(request, call);
  const proceed = recheck === 'after-barrier' ? afterBarrier : next;
  return (request, call) => {
    if (!access.hasState) return after(untilState(access, call), next, request, call);
    let user: User | undefined;
    try {
      user = checkClient(call);
    } catch (error) {
      if (!access.dependsOnLog(call)) throw error;
      // The client may just have logged in at a replica that is further ahead.
      return after(access.catchUp(call), proceed, request, call);
    }
    call.knownRights?.assume(user);
    try {
      return proceed(request, call);
    } finally {
      call.knownRights?.assume(undefined);
    }
  };
}

/** A new member can need minutes to fetch the state, so a client that asks for its status gets an error at once. */
function untilState(access: AccessControl, call: Call): Promise<void> {
  const { code, reason, message } = noState();
  if (call.method.permission === 'user') return Promise.reject(new FinalError({ code, reason, message }));
  // The other clients try another replica by themselves.
  return access.barrier(call, !call.requiresLeader && call.clusterId === undefined);
}

function checkedAgain(access: AccessControl, next: Next<'unary'>): Step<Reply> {
  return async (request, call) => {
    const response = await next.handle(request, call);
    if (access.dependsOnLog(call)) checkClient(call);
    return response;
  };
}

function checkedResponses(
  access: AccessControl,
  recheck: Recheck,
  next: Next<'response-stream'>,
): Next<'response-stream'>['handle'] {
  const admit = admitting(access, recheck, () => Promise.resolve(access.isOn));
  return async function* (request, call) {
    const wasChecked = await admit(request, call);
    let isFirst = true;
    for await (const response of next.handle(request, call)) {
      if (!wasChecked && access.isOn) {
        // A client that has no user learns that at once.
        checkClient(call);
        throw authEnabled();
      }
      // The call can have waited for its first response. A token may expire during the later ones.
      if (isFirst) checkClient(call);
      isFirst = false;
      yield response;
    }
  };
}

/** Watch and Pipeline report a refusal in the response to each request, and stay open unless the client can log in again. */
function openChecked(
  access: AccessControl,
  next: Next<'duplex'>,
  send: SendReply<EncodeStreamed>,
  call: DuplexCall,
): StreamHandler<Buffer> {
  // Auth can also be disabled while the stream is open, and enabled again.
  let wasUnchecked = !access.isOn;
  const sendUnlessEnabled: SendReply<EncodeStreamed> = (response, onSent, expectedBytes) => {
    const { isOn } = access;
    wasUnchecked ||= !isOn;
    if (!(isOn && wasUnchecked)) send(response, onSent, expectedBytes);
    // The handler can be in the middle of a delivery, and its end removes its watches.
    else void Promise.resolve().then(() => call.end(authEnabled()));
  };
  if (call.method.permission !== 'keys') checkClient(call);
  const receiver = next.open(sendUnlessEnabled, call);
  let endsForLogin = call.metadata.get(loginKey) !== undefined;
  const onMessage = (message: Buffer): void => {
    wasUnchecked ||= !access.isOn;
    if (endsForLogin) checkClient(call);
    endsForLogin &&= call.method.outlastsToken !== true;
    receiver.onMessage(message);
  };
  return { ...receiver, onMessage };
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
