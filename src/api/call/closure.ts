import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CallError } from '../../rpc/call-error.js';
import { isClosed, type Administration } from '../../state/administration.js';
import type { Call } from './call.js';
import { closedToClients } from './errors.js';

/** Ends the calls that wait for changes of a store that has closed. They would see an import, or stay silent while etcd accepts writes. */
export class Closure {
  readonly #waiting = new Map<(error: CallError) => void, Call>();

  /** @param isDue is asked only while the store is closed */
  constructor(
    private readonly replica: Pick<ServiceBackend, 'administration' | 'stateChanged'>,
    private readonly isDue: (call: Call, administration: Administration) => boolean,
  ) {
    replica.stateChanged.add(() => this.#endDue(this.#waiting));
  }

  /** Settles like `work`, or rejects when the store closes to the call. That can have happened while its client was not reading. */
  race<Value>(call: Call, work: Promise<Value>): Promise<Value> {
    return new Promise((resolve, reject) => {
      this.#waiting.set(reject, call);
      void work.then(resolve, reject).finally(() => this.#waiting.delete(reject));
      this.#endDue([[reject, call]]);
    });
  }

  #endDue(waiting: Iterable<readonly [(error: CallError) => void, Call]>): void {
    const { administration } = this.replica;
    if (!isClosed(administration)) return;
    for (const [reject, call] of waiting)
      if (this.isDue(call, administration) && this.#waiting.delete(reject))
        reject(closedToClients(administration));
  }

  /** The end of the call ends `responses`, which may be waiting. */
  async *each<Response>(call: Call, responses: AsyncGenerator<Response>): AsyncGenerator<Response> {
    try {
      for (;;) {
        const next = await this.race(call, responses.next());
        if (next.done === true) return;
        yield next.value;
      }
    } finally {
      responses.return(undefined).catch(() => undefined);
    }
  }
}
