import { startViewService, type RunningViewService } from '../../../../src/index.js';
import { seededRandom } from '../../../../src/runtime/random.js';
import { ReceiverFaults } from '../receiver-faults.js';

/** A view service that counts the RPCs it receives. */
export class WatchedViewService {
  readonly #service: RunningViewService;
  readonly #receiver: ReceiverFaults;

  private constructor(service: RunningViewService, receiver: ReceiverFaults) {
    this.#service = service;
    this.#receiver = receiver;
  }

  /** Uses the default ping interval, which is that of the view-service lab. */
  static async start(address: string, deadPings: number): Promise<WatchedViewService> {
    const receiver = new ReceiverFaults(seededRandom(0));
    const service = await startViewService({ address, deadPings, injectFault: receiver.injectFault });
    return new WatchedViewService(service, receiver);
  }

  get address(): string {
    return this.#service.address;
  }

  /** Number of RPCs received from servers and clients. */
  get rpcCount(): number {
    return this.#receiver.rpcCount;
  }

  /** The current view, read without an RPC. */
  get view(): ReturnType<RunningViewService['view']> {
    return this.#service.view();
  }

  close(): Promise<void> {
    return this.#service.close();
  }
}
