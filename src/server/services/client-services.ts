import type { AccessControl } from '../../api/access/access-control.js';
import type { UrlScheme } from '../../api/etcd/cluster.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { realClock } from '../../nodejs/clock.js';
import { realRandom } from '../../nodejs/random.js';
import type { ReplicaStatus } from '../../replica/status.js';
import type { HandlerHooks } from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import type { Logger } from '../../runtime/logger.js';
import type { ListenerTls } from '../../tls/listener.js';
import type { Monitoring } from '../monitoring/monitoring.js';
import type { ReplicaTls } from '../tls.js';
import { etcdServices, serveEtcd } from './etcd.js';
import { etcdOperatorServices, serveEtcdOperations } from './etcd-operations.js';
import { checkOn, executeOn } from './execute.js';
import { Health } from './health.js';
import { inspectService } from '../inspect.js';
import { keyValueService, serveKeyValue } from './kv.js';
import { serveMembers } from './members.js';
import { serveStatusAndPage, type PageSetting } from './page.js';
import { loadDescriptors, serveReflection } from './reflection.js';
import { serveSnapshots } from './snapshot.js';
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
});

/** Logs requests that cannot be decoded and handlers that fail. */
export const handlerHooks = (logger: Logger): HandlerHooks => ({
  onMalformed: (problem) =>
    logger.warn('request-malformed', 'refused a request that cannot be decoded', { problem }),
  onFailure: (error) => logger.error('handler-failed', 'request handler failed', { error: String(error) }),
});

const schemeOf = (tls: ListenerTls | undefined): UrlScheme => (tls === undefined ? 'http' : 'https');

/** The largest message that etcd accepts by default. */
const etcdReceiveLimitBytes = 2 * 1024 * 1024;

/** Services for operators, offered by every listener. */
const operatorServices = [
  'grpc.health.v1.Health',
  'grpc.reflection.v1.ServerReflection',
  'grpc.reflection.v1alpha.ServerReflection',
];

/**
 * Adds the key/value, snapshot, inspection, health and reflection services to the server for clients.
 * @param access restricts requests to the key/value store; its `guard` restricts the other methods of the server
 */
export async function serveClientServices(
  server: Server,
  replica: ServiceBackend,
  logger: Logger,
  monitoring: Monitoring,
  access: AccessControl | undefined,
  tls: Pick<ReplicaTls, 'clients' | 'peers'>,
  pageSetting: PageSetting,
): Promise<Health> {
  const hooks = handlerHooks(logger);
  const { engine, peerAddress } = replica.status();
  const { calls } = monitoring;
  const tracing = await monitoring.startTracing(peerAddress);
  server.observeCalls(monitoring.observerFor);
  const operations = calls.addPipeline(`/${keyValueService}/Pipeline`);
  const leader = () => replica.leaderAddress;
  const checkFor = checkOn(replica, access);
  const untraced = executeOn(replica, checkFor);
  const execute = tracing?.follow(untraced) ?? untraced;
  serveKeyValue(server, execute, { ...hooks, leader, operations }, () => replica.membersHash);
  const offersEtcd = engine !== 'primary-backup';
  let watches: { readonly count: number } | undefined;
  if (offersEtcd) {
    const limited = { ...hooks, receiveLimitBytes: etcdReceiveLimitBytes };
    watches = serveEtcd({
      ...{ server, backend: replica, executeFor: execute, checkFor },
      ...{ clock: realClock, random: realRandom, hooks: limited },
    });
    const schemes = { clients: schemeOf(tls.clients), peers: schemeOf(tls.peers) };
    serveEtcdOperations(server, replica, access, schemes, realClock, limited);
  }
  serveSnapshots(server, (signal) => replica.save(signal), hooks);
  const page = serveStatusAndPage({ ...pageSetting, server, replica, access, calls });
  serveMembers(server, replica.memberOperations, hooks);
  serveWebPages(server, replica, page, () =>
    monitoring.metricsPage({ replica, tls, watches: watches?.count }),
  );
  access?.file.watch();
  return serveReflectionAndHealth(server, clientServicesOf(engine));
}

const clientServicesOf = (engine: ReplicaStatus['engine']): string[] => [
  keyValueService,
  inspectService,
  'synod.snapshot.v1.SnapshotService',
  'synod.members.v1.MembersService',
  ...(engine === 'primary-backup' ? [] : [...etcdServices, ...etcdOperatorServices]),
];

/**
 * Adds the services of `clientServer` to the server for peers, with reflection and health for both kinds. The caller publishes the
 * health of the client services.
 */
export async function shareClientServices(
  peerServer: Server,
  peerServices: readonly string[],
  clientServer: Server,
  replica: ServiceBackend,
): Promise<Health> {
  const services = new Set([...clientServicesOf(replica.status().engine), ...peerServices]);
  const health = await serveReflectionAndHealth(peerServer, [...services]);
  for (const service of peerServices) health.setStatus(service, 'SERVING');
  peerServer.include(clientServer);
  return health;
}

/** Adds the services of the other primary/backup servers to the server for clients, whose `health` then covers them. */
export async function sharePeerServices(
  clientServer: Server,
  health: Health,
  peerServer: Server,
  peerServices: readonly string[],
): Promise<void> {
  const services = new Set([...clientServicesOf('primary-backup'), ...peerServices, ...operatorServices]);
  serveReflection(clientServer, [...services], await loadDescriptors());
  for (const service of peerServices) health.setStatus(service, 'SERVING');
  clientServer.include(peerServer);
}

/**
 * Adds the reflection and health services to a server that is healthy as long as it listens.
 * @param services see `serveReflectionAndHealth`
 */
export async function serveOperatorServices(server: Server, services: readonly string[]): Promise<void> {
  const health = await serveReflectionAndHealth(server, services);
  for (const service of ['', ...services]) health.setStatus(service, 'SERVING');
}

/**
 * Adds the reflection and health services to a server.
 * @param services full names of the other services on the server, in the order in which reflection lists them
 */
async function serveReflectionAndHealth(server: Server, services: readonly string[]): Promise<Health> {
  serveReflection(server, [...services, ...operatorServices], await loadDescriptors());
  return new Health(server);
}
