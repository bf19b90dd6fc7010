import type {
  View as ClerkView,
  ViewServiceConnection as ClerkViewLink,
} from '../../client/endpoints/endpoint-selector.js';
import { viewServiceIncarnation, type ServerAddress } from '../../engines/primary-backup/ids.js';
import type { ServerPing, ViewLink, ViewState } from '../../engines/primary-backup/messages.js';
import { ViewServer } from '../../engines/primary-backup/view-server.js';
import { silentLogger, type LogEvent } from '../../runtime/logger.js';
import type { SimulatedProcess } from '../core/process.js';
import { recordingLogger } from '../core/recording.js';
import type { Simulation } from '../core/simulation.js';
import { PrimaryBackupFaultModel } from '../monitors/primary-backup-fault-model.js';
import { remoteCall } from '../network/calls.js';

export const pingIntervalMs = 100;
const deadPings = 5;

/**
 * The view service of a simulated cluster. It never fails, but its host can be partitioned off. The fault model is
 * updated from the pings that arrive here.
 */
export class SimulatedViewService {
  readonly host = 'views';
  readonly #simulation: Simulation;
  readonly #process: SimulatedProcess;
  readonly #server: ViewServer;
  readonly #faultModel = new PrimaryBackupFaultModel(deadPings * pingIntervalMs);

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.#process = simulation.newProcess(this.host);
    this.#server = this.#start();
  }

  get viewState(): ViewState {
    return this.#server.state;
  }

  /** How the faults exceeded the model; undefined while they are within it. */
  get exceeded(): string | undefined {
    this.#updateFaultModel();
    return this.#faultModel.exceeded;
  }

  /** Whether two live processes hold the data, and the view service knows both. */
  get isReplicated(): boolean {
    this.#updateFaultModel();
    return this.#faultModel.isReplicated(this.viewState, this.#process.clock.now());
  }

  /** Whether pings of this process have arrived recently. */
  receivesPingsOf(server: ServerAddress, { name }: SimulatedProcess): boolean {
    return this.#faultModel.isAlive(server, name, this.#process.clock.now());
  }

  onProcessEnd({ name }: SimulatedProcess): void {
    this.#updateFaultModel();
    this.#faultModel.onProcessEnd(name);
    this.#updateFaultModel();
  }

  /** Connection from a server. */
  linkFrom(server: ServerAddress, caller: SimulatedProcess): ViewLink {
    const handle = (ping: ServerPing) => Promise.resolve(this.#handlePing(ping, caller));
    return {
      ping: remoteCall({ ...this.#endpoints(server, caller), name: 'ping', handle, mayDuplicate: true }),
    };
  }

  /** Connection from a clerk. */
  clerkLinkFrom(host: string, caller: SimulatedProcess): ClerkViewLink {
    const handle = (): Promise<ClerkView> => {
      const { view, unavailableReason } = this.viewState;
      return Promise.resolve({ number: view.viewNumber, primary: view.primary, unavailableReason });
    };
    return {
      address: this.host,
      getView: remoteCall({
        ...this.#endpoints(host, caller),
        name: 'get-view',
        handle,
        mayDuplicate: false,
      }),
      close: () => undefined,
    };
  }

  #endpoints(from: string, caller: SimulatedProcess) {
    return { network: this.#simulation.network, from, to: this.host, caller, callee: () => this.#process };
  }

  #handlePing(ping: ServerPing, { name }: SimulatedProcess): ViewState {
    this.#updateFaultModel();
    this.#faultModel.onPing(ping.server, { process: name, atMs: this.#process.clock.now() });
    const viewState = this.#server.handlePing(ping);
    this.#updateFaultModel();
    return viewState;
  }

  #updateFaultModel(): void {
    this.#faultModel.update(this.viewState, this.#process.clock.now());
  }

  #start(): ViewServer {
    const { counters, trace } = this.#simulation;
    const record = (event: LogEvent) => trace?.add(`${this.host} logs ${event}`);
    const server = new ViewServer({
      incarnation: viewServiceIncarnation(this.#simulation.randomFor(`process ${this.host}`).hex(32)),
      clock: this.#process.clock,
      logger: recordingLogger(this.#simulation.recording, this.host, {
        ...silentLogger,
        info: (event) => {
          record(event);
          counters.add('elections');
        },
        warn: record,
      }),
      pingIntervalMs,
      deadPings,
    });
    server.start();
    return server;
  }
}
