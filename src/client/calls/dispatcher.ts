/**
 * Chooses between a unary call and the stream for each operation at one replica. A unary call has a gRPC deadline, which proxies and
 * interceptors see, so an operation that is alone or fails over gets one. Concurrent operations share the stream, which costs far less.
 */
import type { Call, CallOptions } from '../../rpc/call.js';
import type { Clock } from '../../runtime/clock.js';
import type { Request, Result } from '../../state/operation.js';
import type { Pipeline } from './pipeline.js';

/** Further retries share the stream, because thousands of unary calls would add to the overload that made them time out. */
const unaryCallLimit = 64;

type OperationRequest = Extract<Request, { readonly kind: 'operation' }>;

export class Dispatcher {
  #unaryCalls = 0;
  /** Moves an operation to the stream while it waits for the end of its turn, which shows whether it is alone. */
  #streamFirst: (() => void) | undefined;

  constructor(
    private readonly unary: Call<Request, Result>,
    private readonly pipeline: Pick<Pipeline, 'execute' | 'isBusy'>,
    private readonly clock: Clock,
  ) {}

  readonly execute: Call<Request, Result> = (request, options) => {
    if (request.kind !== 'operation') return this.unary(request, options);
    if (options.isFailover === true && this.#unaryCalls < unaryCallLimit) return this.#call(request, options);
    this.#streamFirst?.();
    if (this.pipeline.isBusy || this.#unaryCalls > 0) return this.#stream(request, options);
    return new Promise((resolve) => {
      const endOfTurn = this.clock.timer(0, () => {
        this.#streamFirst = undefined;
        resolve(this.#call(request, options));
      });
      this.#streamFirst = () => {
        this.#streamFirst = undefined;
        endOfTurn.cancel();
        resolve(this.#stream(request, options));
      };
    });
  };

  #stream({ operation, session }: OperationRequest, options: CallOptions): Promise<Result> {
    return this.pipeline.execute(operation, session, options);
  }

  async #call(request: OperationRequest, options: CallOptions): Promise<Result> {
    this.#unaryCalls += 1;
    try {
      return await this.unary(request, options);
    } finally {
      this.#unaryCalls -= 1;
    }
  }
}
