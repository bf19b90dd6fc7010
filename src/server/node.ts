import type { Client } from '@grpc/grpc-js';
import type { AccessControl } from '../api/access/access-control.js';
import type { Health } from '../api/admin/health.js';
import type { AllGroups, ServiceBackend } from '../replica/service-backend.js';
import type { Address } from '../rpc/address.js';
import { clientKeepAlive } from '../rpc/keep-alive.js';
import { Server, type Gate } from '../rpc/server.js';
import { openAccess, type AccessFor } from './access.js';
import type { NodeConfig } from './config.js';
import { limitConnections } from './connection-limit.js';
import { hasInterceptors, serverFactory } from './interceptors/option.js';
import { listenAddresses, type ListenAddresses } from './listeners.js';
import { Monitoring } from './monitoring/monitoring.js';
import { groupConnector, openPeerChannel, PeerChannels } from './peer-channel.js';
import { Relay } from './relay.js';
import { closeGraceMs, serveClientServices } from './services/client-services.js';
import { publishHealth } from './services/health.js';
import { serveHealthAndReflection } from './services/operator-services.js';
import { openTls, type ReplicaTls } from './tls.js';

/** Probes and scrapers need few, and must not use up the descriptors of the process. */
const metricsConnections = 64;

const authCheckMs = 250;

/** What a node needs to know about its replica. */
export interface HostedReplica {
  readonly backend: ServiceBackend;
  /** The interval of the heartbeats on which `backend.serving` depends. */
  readonly heartbeatIntervalMs: number;
  readonly clientGate?: Gate | undefined;
  /** Called before peers can connect. The address is undefined if clients have no listener of their own. */
  readonly onClientsListening?: (address: Address | undefined) => void;
}

/** The addresses with their actual ports, and what the API offers to backups. */
interface Served extends ListenAddresses {
  readonly allGroups: AllGroups | undefined;
}

/**
 * What a process has once: its listeners, TLS, channels to peers, metrics and access file. It hosts one replica of any engine. A machine
 * takes part in several replication groups by running several processes.
 */
export class Node {
  readonly channels: PeerChannels;
  readonly relay: Relay | undefined;
  readonly #metricsServer = new Server();
  #access: AccessControl | undefined;
  #authCheck: NodeJS.Timeout | undefined;
  #stopHealth: (() => void) | undefined;

  private constructor(
    private readonly config: NodeConfig,
    readonly monitoring: Monitoring,
    readonly tls: ReplicaTls,
    private readonly accessFor: AccessFor,
    private readonly clientServer: Server,
    readonly peerServer: Server,
  ) {
    this.channels = new PeerChannels(tls.toPeerWith, (peer, socket) => {
      config.onPeerSocket?.(peer, socket);
      peerServer.bytes.add(socket);
    });
    this.relay = config.relay && new Relay(config.relay.target, config.logger);
    this.#metricsServer.limitConnections(metricsConnections, () => undefined);
    limitConnections(config.listeners.clients && clientServer, peerServer, config.logger);
  }

  /**
   * Reads the certificates and the access file. The node holds no resources until `channels` or `serve` is used.
   * @throws AccessFileError, CredentialsError
   */
  static async open(config: NodeConfig): Promise<Node> {
    const { logger } = config;
    const monitoring = new Monitoring(config);
    const access = await openAccess(config);
    const tls = await openTls(config, logger, config.etcdTrust);
    const newServer = await serverFactory(config);
    const { listeners, keepAlive = clientKeepAlive } = config;
    const clientServer = newServer(undefined, 'clients', keepAlive);
    const peerServer = newServer(
      undefined,
      listeners.clients === undefined ? 'clients' : 'peers',
      listeners.shared === 'peers' ? keepAlive : undefined,
    );
    return new Node(config, monitoring, tls, access, clientServer, peerServer);
  }

  /**
   * Serves the replica to clients and peers.
   * @throws ListenError, CredentialsError
   */
  async serve(replica: HostedReplica): Promise<Served> {
    const { listeners, furtherListeners = [], relay, logger } = this.config;
    const ofClients = furtherListeners.some(({ use }) => use === 'http') ? 'grpc' : undefined;
    const { healths, allGroups } = await this.#addServices(replica.backend);
    // Peers record this incarnation as soon as they can connect, so their listener is last. A replica in memory that failed afterwards
    // could not start again.
    const clients =
      listeners.clients &&
      (await this.clientServer.listen(
        listeners.clients,
        this.config.isFirstListenerPlain ? undefined : this.tls.clients,
        ofClients,
        replica.clientGate,
      ));
    replica.onClientsListening?.(clients);
    for (const { use, address, hasTls } of furtherListeners) {
      const tls = hasTls ? this.tls[use === 'peers' ? use : 'clients'] : undefined;
      if (use === 'metrics') await this.#metricsServer.listen(address, tls);
      else if (use === 'peers') await this.peerServer.listen(address, tls, ofClients);
      else await this.clientServer.listen(address, tls, use === 'http' ? use : ofClients);
    }
    if (relay !== undefined) {
      const tls = relay.hasTls ? this.tls.clients : undefined;
      await this.clientServer.listen(relay.listen, tls, ofClients, this.relay?.admit);
    }
    const peers =
      listeners.peers && (await this.peerServer.listen(listeners.peers, this.tls.peers, ofClients));
    if (listeners.shared !== undefined) this.#warnOfOpenPeerServices(replica.backend);
    this.#stopHealth = publishHealth(replica.backend, replica.heartbeatIntervalMs, healths, logger);
    return { ...listenAddresses({ clients, peers }), allGroups };
  }

  /** Empty unless the replica applies other rules than its access file has. */
  get accessTrouble(): string {
    return this.#access?.file?.isOutdated === true
      ? 'an access file that is invalid or unreadable was ignored, so the previous rules apply; see the log'
      : '';
  }

  /** Closes the replica before the listeners, so that the requests in progress still get a response. */
  async close(closeReplica: () => Promise<void> | undefined): Promise<void> {
    this.#stopHealth?.();
    clearInterval(this.#authCheck);
    this.#access?.file?.close();
    await closeReplica();
    this.channels.retain([]);
    this.relay?.close();
    await Promise.all(
      [this.clientServer, this.peerServer, this.#metricsServer].map((server) => server.close(closeGraceMs)),
    );
    await this.monitoring.close();
  }

  /** Peers are trusted without a user, so a client that can call their services bypasses authentication. */
  #arePeerServicesOpen(backend: ServiceBackend): boolean {
    return this.config.listeners.shared !== undefined && backend.view().administration.auth.isEnabled;
  }

  /** Authentication can be enabled at any time, through any replica, and also arrives with a snapshot. */
  #warnOfOpenPeerServices(backend: ServiceBackend): void {
    let wereOpen = false;
    this.#authCheck = setInterval(() => {
      const areOpen = this.#arePeerServicesOpen(backend);
      if (areOpen && !wereOpen)
        this.config.logger.warn(
          'peer-services-open',
          'authentication is enabled, but the peer services share a port with clients and need no user; ' +
            'give clients another address with --listen, and protect the peer address with peer TLS or a firewall',
        );
      wereOpen = areOpen;
    }, authCheckMs).unref();
  }

  /** `healths` are the health services that must report whether the replica is serving. */
  async #addServices(
    backend: ServiceBackend,
  ): Promise<{ readonly healths: Health[]; readonly allGroups: AllGroups | undefined }> {
    const { config, clientServer, peerServer, monitoring, tls } = this;
    const access = (this.#access = this.accessFor(backend));
    const { listeners, dataDirectory } = config;
    const channelTo = (address: string, id: number): Client =>
      openPeerChannel(address, this.channels.tlsTo(id), (socket) => config.onPeerSocket?.(id, socket));
    const page = {
      peerServer,
      metricsServer: this.#metricsServer,
      dataDirectory,
      channelTo,
      connectToGroup: groupConnector(tls.toPeers),
      offReason: config.isGatewayOff
        ? 'the gateway is disabled'
        : hasInterceptors(config)
          ? 'this replica has server interceptors'
          : undefined,
      restorable: () => monitoring.backups?.restorable,
      arePeerServicesOpen: () => this.#arePeerServicesOpen(backend),
    };
    const { health, allGroups } = await serveClientServices(
      clientServer,
      backend,
      config,
      monitoring,
      access,
      tls,
      page,
    );
    const { services } = peerServer;
    const peerHealth = await serveHealthAndReflection(peerServer, undefined);
    for (const service of services) peerHealth.setStatus(service, 'SERVING');
    if (listeners.shared === 'peers') {
      peerServer.include(clientServer);
      return { healths: [health, peerHealth], allGroups };
    }
    peerHealth.setStatus('', 'SERVING');
    if (listeners.shared === 'clients') {
      for (const service of services) health.setStatus(service, 'SERVING');
      clientServer.include(peerServer);
    }
    return { healths: [health], allGroups };
  }
}
