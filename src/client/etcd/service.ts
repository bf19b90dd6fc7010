import { connectivityState, InterceptingCall, type Client, type Interceptor } from '@grpc/grpc-js';
import { ClusterService } from '../../../gen/etcdserverpb/rpc.js';
import { realClock } from '../../nodejs/clock.js';
import type { CallError } from '../../rpc/call-error.js';
import { needsLogin } from '../../rpc/login.js';
import { errorMessage } from '../../runtime/errors.js';
import { fromEtcdError, notExecuted } from './errors.js';
import { EtcdOperations } from './operations.js';
import type { EtcdServer } from './product-switch.js';
import {
  memberListCall,
  storeOver,
  transportOver,
  watchStreamsOver,
  type OpenWatch,
  type StoreTransport,
} from '../store/service.js';
import { SharedWatches } from '../watches/watch-service.js';

/** Whether a member can respond from its own state: to a serializable range, or with the members that it knows. */
const isLocalRead = (request: unknown): boolean =>
  request instanceof Object &&
  (('serializable' in request && request.serializable === true) ||
    ('linearizable' in request && request.linearizable === false));

/** A member without a leader then rejects a write, which can be retried, instead of holding it until its outcome is unknown. */
export const requireLeader: Interceptor = (options, nextCall) => {
  // The metadata depends on the first request, so it waits for that.
  let begin: ((request: unknown) => void) | undefined;
  return new InterceptingCall(nextCall(options), {
    start: (metadata, listener, next) => {
      begin = (request): void => {
        begin = undefined;
        // Calls share their metadata.
        const own = metadata.clone();
        if (!isLocalRead(request)) own.set('hasleader', 'true');
        next(own, listener);
      };
    },
    sendMessage: (request: unknown, next) => {
      begin?.(request);
      next(request);
    },
  });
};

export const isConnected = (channel: Client): boolean =>
  channel.getChannel().getConnectivityState(false) === connectivityState.READY;

const translating = (
  transport: StoreTransport,
  translate: (cause: unknown) => CallError,
): StoreTransport => ({
  unary(method) {
    const call = transport.unary(method);
    return (request, options) =>
      call(request, options).catch((cause: unknown) => Promise.reject(translate(cause)));
  },
  async *stream(method, request, options) {
    try {
      yield* transport.stream(method, request, options);
    } catch (cause) {
      throw translate(cause);
    }
  },
});

/** @param logsIn whether the channel gets a new token after one was rejected */
export function etcdServer(channel: Client, logsIn: boolean): EtcdServer {
  const translate = (cause: unknown): CallError => {
    const message = errorMessage(cause);
    return logsIn && needsLogin(message) ? notExecuted(message) : fromEtcdError(cause);
  };
  const transport = translating(transportOver(channel), translate);
  const watches = new SharedWatches({
    open: watchStreamsOver(channel),
    clock: realClock,
    logsIn,
    isEtcd: true,
  });
  const openWatch: OpenWatch = async function* (request, signal) {
    try {
      yield* watches.open(request, signal);
    } catch (cause) {
      throw translate(cause);
    }
  };
  const { execute, store } = new EtcdOperations(storeOver(transport, openWatch), realClock);
  const memberList = transport.unary(ClusterService.memberList);
  return {
    execute,
    store,
    listMembers: memberListCall(transport),
    clusterId: async (_request, options) => {
      const { header } = await memberList({ linearizable: false }, options);
      return `etcd-${(header?.clusterId ?? 0n).toString(16)}`;
    },
    isConnected: () => isConnected(channel),
    close: () => channel.close(),
  };
}
