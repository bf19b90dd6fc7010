import type { StreamHandler } from '../../rpc/handlers.js';
import { loginKey } from '../../rpc/metadata.js';
import type { Method, MethodContext, StreamContext } from '../method.js';
import type { AccessControl } from './access-control.js';

type Duplex = Extract<Method, { readonly kind: 'duplex' }>;

/** Rejects a client without the permission for a method, before its request is decoded. */
export function guarded(method: Method, access: AccessControl): Method {
  const { path, permission, toError = (error: unknown): unknown => error } = method;
  if (permission === 'none') return method;
  const admitted = <Context extends MethodContext>(context: Context): Context => {
    if (!access.isOn) return context;
    const rights = access.rightsOf(context);
    try {
      rights.checkMethod(path, permission === 'admin' ? 'admin' : 'user');
    } catch (error) {
      throw toError(error);
    }
    return { rights, ...context };
  };
  const caughtUp = (context: MethodContext): Promise<void> =>
    access.catchUp(context).catch((error: unknown) => {
      throw toError(error);
    });
  // The client may just have logged in at a replica that is further ahead.
  const admit = (context: MethodContext): MethodContext | Promise<MethodContext> => {
    try {
      return admitted(context);
    } catch (error) {
      if (!access.dependsOnLog(context)) throw error;
      return caughtUp(context).then(() => admitted(context));
    }
  };
  switch (method.kind) {
    case 'unary': {
      const handle: typeof method.handle = async (request, context) => {
        const known = admit(context);
        return method.handle(request, known instanceof Promise ? await known : known);
      };
      return {
        ...method,
        handle: (request, context) => (access.isOn ? handle : method.handle)(request, context),
      };
    }
    case 'response-stream':
      return {
        ...method,
        async *handle(request, context) {
          yield* method.handle(request, await admit(context));
        },
      };
    case 'duplex': {
      const open = guardedStream(method, admitted);
      return {
        ...method,
        open: (send, context) =>
          access.isOn && access.dependsOnLog(context)
            ? openLater(caughtUp(context), context, () => open(send, context))
            : open(send, context),
      };
    }
  }
}

/** Watch and Pipeline report a refusal in the response to each request, and stay open unless the client can log in again. */
const guardedStream =
  (method: Duplex, admitted: (context: StreamContext) => StreamContext): Duplex['open'] =>
  (send, context) => {
    const handler = method.open(send, method.permission === 'keys' ? context : admitted(context));
    if (context.metadata.get(loginKey) === undefined) return handler;
    const onMessage = (message: Buffer): void => {
      admitted(context);
      handler.onMessage(message);
    };
    return { ...handler, onMessage };
  };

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
