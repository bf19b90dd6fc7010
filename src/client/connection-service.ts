import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { ViewServiceService as viewDefinition } from '../../gen/synod/view/v1/view.js';
import { clientId, type Request, type Result } from '../state/operation.js';
import { backgroundClock, realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { formatAddress, parseAddress } from '../rpc/address.js';
import type { CallOptions } from '../rpc/call.js';
import { openQuietChannel, streamTo, unaryCall } from '../rpc/channel.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import { Listeners } from '../runtime/events.js';
import { openClientChannel, type ClientCredentials } from '../rpc/client-channel.js';
import { parseTraceparent, sendTraceparent } from '../rpc/traceparent.js';
import { withoutScheme, type ClerkOptions } from './clerk-options.js';
import { ClusterBinding } from './cluster-binding.js';
import type { EndpointSelector, ReplicaConnection, ViewServiceConnection } from './endpoint-selector.js';
import { Pipeline } from './pipeline.js';
import { pipelineMethod } from './pipeline-service.js';
import { MemberFollower } from './member-follower.js';
import { PrimarySelector } from './primary-selector.js';
import { RoundRobinSelector } from './round-robin-selector.js';
import { locateOver } from './shard-service.js';
import { memberListCall, storeConnection } from './store-service.js';
import { WatchChannel } from './watch-service.js';

type ConnectionOptions = ClientCredentials &
  Pick<ClerkOptions, 'traceparent'> & {
    /** The replicas pass operations on to other groups, instead of rejecting them. */
    readonly isIndirect?: boolean;
  };

/** Creates the connections of a clerk to one group. @throws RangeError */
export function selectorFor(
  {
    endpoints,
    viewService,
    ...credentials
  }: ConnectionOptions & { readonly endpoints?: readonly string[]; readonly viewService?: string },
  timeoutMs: number,
  closing: CancelSignal,
  clusterId?: string,
): EndpointSelector {
  const membersHash = new Listeners<[number]>();
  const connect = (endpoint: string) =>
    connectToReplica(endpoint, credentials, (hash) => membersHash.emit(hash));
  if (endpoints !== undefined && viewService !== undefined) {
    throw new RangeError('specify either endpoints or viewService, not both');
  }
  if (viewService !== undefined) {
    return new PrimarySelector({
      viewService: connectToViewService(viewService, credentials),
      connect,
      timeoutMs,
      clock: realClock,
      random: realRandom,
    });
  }
  if (endpoints === undefined) throw new RangeError('either endpoints or viewService is required');
  if (endpoints.length === 0) throw new RangeError('at least one endpoint is required');
  const binding = new ClusterBinding(endpoints.map(connect), realClock, clusterId);
  const selector = new RoundRobinSelector(binding.endpoints, realRandom);
  const follower = new MemberFollower({
    ...{ selector, binding, connect, timeoutMs, closing },
    clock: backgroundClock,
  });
  membersHash.add((hash) => follower.onHash(hash));
  return selector;
}

/** The view service has no access control, and gets no token. */
function connectToViewService(endpoint: string, { tls }: ClientCredentials): ViewServiceConnection {
  const address = parseAddress(withoutScheme(endpoint, tls === undefined ? {} : { tls }));
  const channel = openClientChannel(address, tls === undefined ? {} : { tls });
  const getView = unaryCall(channel, viewDefinition.getView);
  return {
    address: formatAddress(address),
    getView: async (_request, options) => {
      const { view, trouble } = await getView({}, options);
      const { viewNumber = 0, primary = '' } = view ?? {};
      return {
        number: viewNumber,
        primary: primary === '' ? undefined : primary,
        unavailableReason: trouble,
      };
    },
    close: () => channel.close(),
  };
}

function connectToReplica(
  endpoint: string,
  { traceparent, isIndirect = false, ...credentials }: ConnectionOptions,
  onMembers: (hash: number) => void,
): ReplicaConnection {
  const address = parseAddress(withoutScheme(endpoint, credentials));
  const interceptors = traceparent && [sendTraceparent(traceparent)];
  const channel = openClientChannel(address, credentials, interceptors);
  const forWatches = new WatchChannel(channel, () =>
    openClientChannel(address, credentials, interceptors, openQuietChannel),
  );
  const openSession = unaryCall(channel, definition.openSession);
  const closeSession = unaryCall(channel, definition.closeSession);
  const newPipeline = () =>
    new Pipeline(
      (clusterId) => streamTo(channel, pipelineMethod, clusterId, !isIndirect),
      realClock,
      onMembers,
    );
  const shared = newPipeline();
  // A stream has one traceparent, so a sampled operation gets a stream of its own.
  const pipeline = () => (parseTraceparent(traceparent?.())?.isSampled ? newPipeline() : shared);
  const execute = (request: Request, options: CallOptions): Promise<Result> => {
    switch (request.kind) {
      case 'operation':
        return pipeline().execute(request.operation, request.session, options);
      case 'open-session':
        return openSession({}, options).then((opened) => ({
          kind: 'session-opened',
          clientId: clientId(opened.clientId),
        }));
      case 'close-session':
        return closeSession({ clientId: request.clientId }, options).then(() => ({ kind: 'session-closed' }));
    }
  };
  return {
    address: formatAddress(address),
    execute,
    store: storeConnection(channel, forWatches),
    locate: locateOver({ unary: (method) => unaryCall(channel, method) }),
    listMembers: memberListCall(channel),
    close: () => {
      forWatches.close();
      channel.close();
    },
  };
}
