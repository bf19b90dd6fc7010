import { InterceptingCall, type Client, type Interceptor } from '@grpc/grpc-js';
import { HealthService } from '../../../gen/grpc/health/v1/health.js';
import { ViewServiceService as viewDefinition } from '../../../gen/synod/view/v1/view.js';
import { backgroundClock, realClock } from '../../nodejs/clock.js';
import { realRandom } from '../../nodejs/random.js';
import { formatAddress, parseAddress, withoutScheme } from '../../rpc/address.js';
import { openQuietChannel, streamTo, unaryCall } from '../../rpc/channel.js';
import { groupKey } from '../../rpc/metadata.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { Listeners } from '../../runtime/events.js';
import { openClientChannel, type ClientCredentials } from '../../rpc/client-channel.js';
import { parseTraceparent, sendTraceparent } from '../../rpc/traceparent.js';
import { withCallWindow } from '../calls/call-window.js';
import type { ClerkOptions } from '../clerk-options.js';
import { ClusterBinding } from './cluster-binding.js';
import type { EndpointSelector, ReplicaConnection, ViewServiceConnection } from './endpoint-selector.js';
import { Dispatcher } from '../calls/dispatcher.js';
import { etcdServer, isConnected, requireLeader } from '../etcd/service.js';
import { ProductSwitch, type EtcdServer, type SynodServer } from '../etcd/product-switch.js';
import { Pipeline } from '../calls/pipeline.js';
import { pipelineMethod } from '../calls/pipeline-service.js';
import { MemberFollower } from './member-follower.js';
import { PrimarySelector } from './primary-selector.js';
import { RoundRobinSelector } from './round-robin-selector.js';
import { locateOver } from './shard-service.js';
import { memberListCall, storeOver, transportOver, watchStreamsOver } from '../store/service.js';
import { executeOver } from '../calls/unary-service.js';
import { SharedWatches } from '../watches/watch-service.js';

type ConnectionOptions = ClientCredentials &
  Pick<ClerkOptions, 'traceparent'> & {
    /** The replicas pass operations on to other groups, instead of rejecting them. */
    readonly isIndirect?: boolean;
    /** See `groupKey`. */
    readonly sessionGroup?: string;
  };

/** Creates the connections of a clerk to one group. @throws RangeError */
export function selectorFor(
  {
    endpoints,
    viewService,
    sibling,
    ...credentials
  }: ConnectionOptions & {
    readonly endpoints?: readonly string[];
    readonly viewService?: string;
    /** Has the same endpoints, which may all be gone by now, and the members that it has found. */
    readonly sibling?: EndpointSelector;
  },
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
  if (sibling instanceof RoundRobinSelector)
    selector.found = sibling.found.map(({ address }) => binding.admit(connect(address)));
  const follower = new MemberFollower({
    selector,
    binding,
    connect,
    timeoutMs,
    closing,
    clock: backgroundClock,
  });
  membersHash.add((hash) => follower.onHash(hash));
  return selector;
}

/** The view service has no access control, and gets no token. */
function connectToViewService(endpoint: string, { tls }: ClientCredentials): ViewServiceConnection {
  const address = parseAddress(withoutScheme(endpoint, tls !== undefined));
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

const relayTo =
  (group: string): Interceptor =>
  (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, listener, next) => {
        // Calls share their metadata.
        const own = metadata.clone();
        own.set(groupKey, Buffer.from(group));
        next(own, listener);
      },
    });

function connectToReplica(
  endpoint: string,
  options: ConnectionOptions,
  onMembers: (hash: number) => void,
): ReplicaConnection {
  const address = parseAddress(withoutScheme(endpoint, options.tls !== undefined));
  const interceptors = options.traceparent ? [sendTraceparent(options.traceparent)] : [];
  if (options.sessionGroup !== undefined) interceptors.push(relayTo(options.sessionGroup));
  const channel = openClientChannel(address, options, interceptors);
  // Frequent pings reveal a dead replica within a second, but etcd closes the connection of a client that sends them.
  const openEtcd = (): EtcdServer =>
    etcdServer(
      openClientChannel(address, options, [...interceptors, requireLeader], openQuietChannel),
      options.user !== undefined,
    );
  const { execute, store, listMembers, close } = new ProductSwitch(
    synodServer(channel, options, onMembers),
    openEtcd,
    realClock,
  );
  const locate = locateOver(transportOver(channel));
  return { address: formatAddress(address), execute, store, locate, listMembers, close };
}

/** A call can wait at Synod for the write rate of its prefix or for another group, and must not delay the others meanwhile. */
const countedMs = 50;

function synodServer(
  channel: Client,
  { traceparent, isIndirect = false, user }: ConnectionOptions,
  onMembers: (hash: number) => void,
): SynodServer {
  const transport = transportOver(channel);
  const unary = executeOver(transport, {
    unary: (method) => unaryCall(channel, method, { isDirect: !isIndirect, onMembers }),
  });
  const pipeline = new Pipeline(
    (clusterId) => streamTo(channel, pipelineMethod, clusterId, !isIndirect),
    realClock,
    onMembers,
  );
  const dispatcher = new Dispatcher(unary, pipeline, realClock);
  const check = transport.unary(HealthService.check);
  const watches = new SharedWatches({
    open: watchStreamsOver(channel),
    clock: realClock,
    logsIn: user !== undefined,
  });
  const store = storeOver(transport, watches.open);
  return {
    // A stream has one traceparent, so a sampled operation needs a call of its own.
    execute: (request, options) =>
      parseTraceparent(traceparent?.())?.isSampled
        ? unary(request, options)
        : dispatcher.execute(request, options),
    store: withCallWindow(store, realClock, countedMs),
    listMembers: memberListCall(transport),
    checkHealth: (_request, options) => check({ service: 'synod.kv.v1.KVService' }, options),
    isConnected: () => isConnected(channel),
    close: () => channel.close(),
  };
}
