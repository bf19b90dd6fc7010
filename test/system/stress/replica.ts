import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { InspectServiceService, type GetStatusResponse } from '../../../gen/synod/inspect/v1/inspect.js';
import { range } from '../../api/etcd/etcd-client.js';
import { Connection } from './connection.js';
import { monitor } from './monitor.js';
import type { SynodProcess } from './process.js';
import type { Verdict } from './verdict.js';

const removedExitCode = 79;

/** A replica across its restarts. Each of its processes is monitored. */
export class Replica {
  /** Shared by the clients that read their responses. */
  readonly connection: Connection;
  process: SynodProcess;
  /** Set before the replica is removed from its group, after which it exits. */
  isLeaving = false;

  constructor(
    readonly name: string,
    readonly address: string,
    private readonly verdict: Verdict,
    private readonly launch: () => SynodProcess,
  ) {
    this.connection = this.connect();
    this.process = this.#start();
  }

  connect(): Connection {
    return new Connection(this.address, (path, rejection) =>
      this.verdict.countOutcome(path, rejection, () => this.process.lastLines()),
    );
  }

  status(): Promise<GetStatusResponse> {
    return this.verdict.until(`${this.name} reports its status`, () =>
      this.connection.call(InspectServiceService.getStatus, {}),
    );
  }

  async untilServing(): Promise<void> {
    await this.verdict.until(
      `${this.name} serves`,
      async () => this.isLeaving || this.connection.call(KVService.range, range('probe')),
    );
  }

  async killAndRestart(downMs: number): Promise<void> {
    this.verdict.note(`killing ${this.name}`);
    await this.process.stop();
    await this.verdict.sleep(downMs);
    if (this.isLeaving) return;
    this.process = this.#start();
    await this.untilServing();
  }

  #start(): SynodProcess {
    const child = this.launch();
    this.verdict.supervise(monitor(this.name, child, this.connect(), this.verdict));
    void child.exited.then(({ exit }) => {
      const isExpected = child.isKilled || (this.isLeaving && exit === removedExitCode);
      if (!isExpected) this.verdict.fail(`${this.name} has exited with ${exit}`, child.lastLines());
    });
    return child;
  }
}
