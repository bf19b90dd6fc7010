import {
  HealthCheckResponse_ServingStatus as StatusMessage,
  HealthService as definition,
  type HealthCheckRequest,
  type HealthCheckResponse,
} from '../../../gen/grpc/health/v1/health.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { MethodContext } from '../call/context.js';
import { responseStream, unary, type Method } from '../call/method.js';

export type ServingStatus = 'SERVING' | 'NOT_SERVING';

/** Load balancers and supervisors have no credentials. */
const anyone = { permission: 'none' } as const;

/** The health of the services of one server, served as `grpc.health.v1.Health`. The name "" stands for the whole server. */
export class Health {
  readonly #statuses = new Map<string, HealthCheckResponse>();
  /** Wakes the Watch calls after a change. */
  readonly #waiting = new Set<() => void>();

  readonly methods: readonly Method[] = [
    unary(definition.check, anyone, (request) => this.#check(request)),
    unary(definition.list, anyone, () => ({ statuses: this.#statuses })),
    responseStream(definition.watch, anyone, (request, context) => this.#watch(request, context)),
  ];

  setStatus(service: string, status: ServingStatus): void {
    this.#statuses.set(service, { status: StatusMessage[status] });
    for (const wake of this.#waiting) wake();
  }

  /** @throws CallError if the service is unknown */
  #check({ service }: HealthCheckRequest): HealthCheckResponse {
    const current = this.#statuses.get(service);
    if (current !== undefined) return current;
    throw new CallError({ code: 'NOT_FOUND', reason: 'UNKNOWN', message: `unknown service "${service}"` });
  }

  /** Sends the current status and every later one. A slow client can miss a status that was soon replaced. */
  async *#watch(
    { service }: HealthCheckRequest,
    { signal }: MethodContext,
  ): AsyncIterable<HealthCheckResponse> {
    let sent: StatusMessage | undefined;
    while (!signal.aborted) {
      const { status } = this.#statuses.get(service) ?? { status: StatusMessage.SERVICE_UNKNOWN };
      if (status === sent) await this.#change(signal);
      else yield { status };
      sent = status;
    }
  }

  /** Resolves when a status was set or `signal` aborts. */
  #change(signal: CancelSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.#waiting.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      this.#waiting.add(wake);
      signal.addEventListener('abort', wake);
    });
  }
}
