import { textPage } from '../../grpc-server/plain-response.js';
import type { SeatLobby } from '../../replica/membership/seat-start.js';
import type { SeatReport } from '../../replica/membership/seats.js';
import { Server } from '../../rpc/server.js';
import type { ListenerTls } from '../../tls/listener.js';
import type { Address } from '../../rpc/address.js';
import { closeGraceMs } from '../services/client-services.js';
import { serveSeat } from './survey.js';

/** Only peers and probes connect. */
const connectionLimit = 64;

export interface LobbyAddresses {
  /** As the peers know it. */
  readonly own: string;
  readonly peers: Address;
  readonly metrics: Address | undefined;
}

/** Answers peers and probes in place of a replica, while the data directory is empty or is being restored. */
export class Lobby implements SeatLobby {
  reason = 'asking the other members';
  readonly #peers = new Server();
  readonly #probes = new Server();

  constructor(public report: SeatReport) {}

  /** @throws ListenError, CredentialsError */
  async listen({ own, peers, metrics }: LobbyAddresses, tls: ListenerTls | undefined): Promise<void> {
    serveSeat(this.#peers, {
      address: own,
      report: () => this.report,
      prepareStop: () => Promise.resolve(''),
    });
    this.#probes.serveHttp(
      (_, response) => response.writeHead(404).end(),
      (path) => Promise.resolve(path === '/livez' ? textPage(200, 'ok') : textPage(503, this.reason)),
    );
    for (const server of [this.#peers, this.#probes])
      server.limitConnections(connectionLimit, () => undefined);
    await this.#peers.listen(peers, tls);
    if (metrics !== undefined) await this.#probes.listen(metrics);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#peers.close(closeGraceMs), this.#probes.close(closeGraceMs)]);
  }
}
