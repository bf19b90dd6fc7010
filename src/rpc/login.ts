import {
  credentials,
  InterceptingCall,
  Metadata,
  status,
  type Client,
  type Interceptor,
  type StatusObject,
} from '@grpc/grpc-js';
import { AuthService, type WatchResponse } from '../../gen/etcdserverpb/rpc.js';
import { toCallError } from './call-error.js';
import { unaryCall } from './channel.js';
import { loginKey } from './metadata.js';

/** A login outlasts the call that began it, so that the retry of a call with a short deadline finds the token. */
const timeoutMs = 30_000;

/** Whether the text of an error asks for a new login. */
export const needsLogin = (text: string): boolean =>
  /invalid auth token|user name is empty|auth store is old/.test(text);

/** Returns undefined if authentication is not enabled. Rejects with an error whose `code` is a status of gRPC. */
async function logIn(channel: Client, name: string, password: string): Promise<string | undefined> {
  try {
    return (await unaryCall(channel, AuthService.authenticate)({ name, password }, { timeoutMs })).token;
  } catch (error) {
    const { code, message } = toCallError(error);
    // A learner of etcd refuses every login with the same code, so the caller must try another member.
    if (code === 'FAILED_PRECONDITION' && !message.includes('for learner')) return undefined;
    const isFinal = message.includes('authentication failed') || code === 'UNIMPLEMENTED';
    const hasStrayBlanks = message.includes('invalid user ID or password') && password !== password.trim();
    const hint = hasStrayBlanks
      ? '; the password begins or ends with a space or a line break, which counts as part of it'
      : '';
    throw Object.assign(new Error(message + hint), {
      code: isFinal ? status.UNAUTHENTICATED : status.UNAVAILABLE,
    });
  }
}

/** Logs in before the first call of a channel, and again after a call has failed for its token. */
export function passwordLogin(channel: () => Client, name: string, password: string): Interceptor {
  let current: Promise<string | undefined> | undefined;
  return (options, nextCall) => {
    if (options.method_definition.path === AuthService.authenticate.path)
      return new InterceptingCall(nextCall(options));
    let used: typeof current;
    const forget = (): void => {
      if (current === used) current = undefined;
    };
    const withToken = credentials.createFromMetadataGenerator((_, done) => {
      used = current ??= logIn(channel(), name, password);
      used
        .then((token) => {
          const metadata = new Metadata();
          metadata.set(loginKey, '1');
          if (token !== undefined) metadata.set('token', token);
          done(null, metadata);
        })
        .catch((error: unknown) => {
          forget();
          done(error instanceof Error ? error : new Error(String(error)));
        });
    });
    const onReceiveStatus = (ended: StatusObject, next: (ended: StatusObject) => void): void => {
      if (needsLogin(ended.details)) forget();
      next({
        ...ended,
        details: ended.details.replace(/^Getting metadata from plugin failed with error: /, ''),
      });
    };
    // etcd rejects the token of a watch in a response, and keeps the stream open.
    const onReceiveMessage = (
      message: Partial<WatchResponse> | null,
      next: (message: unknown) => void,
    ): void => {
      if (needsLogin(message?.cancelReason ?? '')) forget();
      next(message);
    };
    return new InterceptingCall(nextCall({ ...options, credentials: withToken }), {
      start: (metadata, _listener, next) => next(metadata, { onReceiveMessage, onReceiveStatus }),
    });
  };
}
