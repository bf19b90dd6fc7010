import { TLSSocket } from 'node:tls';
import type { AccessControl } from '../../api/access/access-control.js';
import type { Health } from '../../api/admin/health.js';
import { statusMethod } from '../../api/admin/methods.js';
import type { UrlScheme } from '../../api/etcd/cluster.js';
import type { EtcdSettings } from '../../api/etcd/methods.js';
import { pipelineMethod } from '../../api/kv/pipeline-wire.js';
import type { ConnectToGroup } from '../../api/shards/links.js';
import { storeMethods } from '../../api/store-methods.js';
import { Gateway } from '../../gateway/gateway.js';
import { realClock } from '../../nodejs/clock.js';
import { realRandom } from '../../nodejs/random.js';
import type { AllGroups, ServiceBackend } from '../../replica/service-backend.js';
import type { ReplicaStatus } from '../../replica/status.js';
import type { HandlerHooks } from '../../rpc/handlers.js';
import { metadataOf } from '../../rpc/metadata.js';
import type { Server } from '../../rpc/server.js';
import type { Logger } from '../../runtime/logger.js';
import type { ListenerTls } from '../../tls/listener.js';
import type { Monitoring } from '../monitoring/monitoring.js';
import { PeerCounters } from '../monitoring/peer-counters.js';
import type { Given } from '../../bootstrap/members.js';
import type { ReplicaTls, TlsOptions } from '../tls.js';
import { mount } from './mount.js';
import { loadDescriptors, serveHealthAndReflection } from './operator-services.js';
import { statusAndPage, type PageSetting } from './page.js';
import { serveWebPages } from './web-pages.js';

/** A running replica. If it runs in memory, it must not be started again with the same id after it was closed (R1). */
export interface RunningReplica {
  /** 0 for a primary/backup server without an id. */
  readonly id: number;
  /** The address that the replica listens on for clients. */
  readonly address: string;
  /** The address that the replica listens on for the other replicas. */
  readonly peerAddress: string;
  readonly serving: boolean;
  status(): ReplicaStatus;
  /** Ends requests in flight, then releases the address. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Time for requests in flight to end when the server closes. */
export const closeGraceMs = 500;

export const runningReplica = (
  id: number,
  address: string,
  peerAddress: string,
  replica: Pick<ServiceBackend, 'serving' | 'status'>,
  close: () => Promise<void>,
): RunningReplica => ({
  id,
  address,
  peerAddress,
  get serving() {
    return replica.serving;
  },
  status: () => replica.status(),
  close,
  [Symbol.asyncDispose]: close,
});

/** Logs requests that cannot be decoded and handlers that fail. */
export const handlerHooks = (logger: Logger): HandlerHooks => ({
  onMalformed: (problem) =>
    logger.warn('request-malformed', 'rejected a request that cannot be decoded', { problem }),
  onFailure: (error) => logger.error('handler-failed', 'request handler failed', { error: String(error) }),
});

const schemeOf = (tls: ListenerTls | undefined): UrlScheme => (tls === undefined ? 'http' : 'https');

/** Adds the API and the web pages to the server for clients, and the status to the server for peers. */
export async function serveClientServices(
  server: Server,
  replica: ServiceBackend,
  {
    logger,
    watches: watchSettings = {},
    maxRequestBytes,
    listings,
    isGatewayOff = false,
    isAlarmUnhealthy = false,
    tls: clientTls,
  }: {
    readonly logger: Logger;
    readonly isGatewayOff?: boolean;
    readonly isAlarmUnhealthy?: boolean;
  } & Given<Pick<TlsOptions, 'tls'>> &
    Pick<EtcdSettings, 'watches' | 'maxRequestBytes' | 'listings'>,
  monitoring: Monitoring,
  access: AccessControl | undefined,
  tls: Pick<ReplicaTls, 'clients' | 'peers'>,
  pageSetting: PageSetting & { readonly metricsServer?: Server; readonly connectToGroup?: ConnectToGroup },
): Promise<{ readonly health: Health; readonly allGroups: AllGroups | undefined }> {
  const { peerAddress } = replica.status();
  const { calls } = monitoring;
  const tracing = await monitoring.startTracing(peerAddress);
  server.observeCalls(monitoring.observerFor);
  const schemes = { clients: schemeOf(tls.clients), peers: schemeOf(tls.peers) };
  const { methods, peerMethods, watches, feed, allGroups } = storeMethods({
    connectToGroup: pageSetting.connectToGroup,
    ...{ replica, access, operations: calls.addPipeline(pipelineMethod.path) },
    etcd: {
      clock: realClock,
      random: realRandom,
      schemes,
      listings,
      watches: watchSettings,
      maxRequestBytes,
    },
  });
  const table = mount(server, methods, {
    ...handlerHooks(logger),
    access,
    leader: () => replica.leaderAddress,
    members: () => replica.membersHash,
    interceptFor: tracing?.interceptFor,
    beginWait: (call) => calls.beginWait(call),
  });
  const { status, page } = statusAndPage({ ...pageSetting, server, replica, access, table, calls });
  mount(server, [statusMethod(status)], { access });
  mount(pageSetting.peerServer, [statusMethod(status), ...peerMethods], { access: undefined });
  const gateway = new Gateway({
    handlerOf: (path) => server.handlerOf(path),
    descriptors: await loadDescriptors(),
    access,
    clock: realClock,
    memoryPlan: replica.memoryPlan,
    onFailure: (error) => handlerHooks(logger).onFailure?.(error),
  });
  const peers = new PeerCounters(replica);
  const bytes = { clients: server.bytes, peers: pageSetting.peerServer.bytes };
  const pageAt = serveWebPages(
    server,
    replica,
    page,
    (showsPrefixes) =>
      monitoring.metricsPage({ replica, tls, peers, bytes, watches: watches?.count, feed, showsPrefixes }),
    isGatewayOff ? undefined : gateway,
    ({ authorization, connection }) => {
      // A listener without TLS, such as that for metrics, admits the clients that the certificates are meant to keep out.
      if (clientTls?.ca !== undefined && !(connection instanceof TLSSocket)) return false;
      return access?.readsAllKeys({ metadata: metadataOf({ authorization }), connection }) ?? true;
    },
    isAlarmUnhealthy,
  );
  pageSetting.metricsServer?.serveHttp((_, response) => response.writeHead(404).end(), pageAt);
  access?.file?.watch();
  const health = await serveHealthAndReflection(server, access);
  calls.noteKinds([...methods, ...health.methods]);
  return { health, allGroups };
}
